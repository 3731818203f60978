"""The serving side: ports, engines, and the one dispatcher that calls the handlers."""
