"""Who visits a page, and what the visitor may see and do."""
