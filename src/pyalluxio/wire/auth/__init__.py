"""Who is calling: logins, certificates, users, groups and grants."""
