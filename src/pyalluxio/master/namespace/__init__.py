"""Operations on paths that also touch the under storage: locks, storage steps, metadata sync."""
