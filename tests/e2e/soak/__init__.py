"""The soak: a team works on five hosts while their parts fail."""
