---
postgresql_version: ""
postgresql_beside: ""
postgresql_extensions: []
