"""The client for programs without an event loop: it runs the asynchronous one in a thread."""
