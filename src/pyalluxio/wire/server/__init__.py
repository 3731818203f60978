"""The serving side: ports, the engine, and the one dispatcher that calls the handlers."""
