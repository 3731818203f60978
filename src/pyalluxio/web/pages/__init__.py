"""The routes of pages and JSON: each collects its data, and fills a template."""
