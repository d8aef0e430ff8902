# The shop's role and database, for pgctl apply.
roles:
  shop:
    password_credential: shop.password
    createdb: true # for manage.py test
    connection_limit: 30
databases:
  shop:
    owner: shop
    lc_collate: C
    tracking: {roles: [shop]}
