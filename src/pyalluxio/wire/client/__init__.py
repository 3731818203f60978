"""The calling side: channels to servers, also after a fork or a changed address."""
