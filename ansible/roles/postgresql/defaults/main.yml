---
postgresql_version: ""
postgresql_beside: ""
