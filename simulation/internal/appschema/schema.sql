SET ROLE app_owner;

CREATE EXTENSION citext;
CREATE EXTENSION hstore;
CREATE EXTENSION pg_trgm;

CREATE TYPE order_status AS ENUM ('open', 'paid', 'shipped');

CREATE TABLE customers (
	id serial PRIMARY KEY,
	email citext NOT NULL UNIQUE,
	name text NOT NULL,
	attributes hstore NOT NULL DEFAULT ''
);
CREATE INDEX customers_name ON customers USING gin (name gin_trgm_ops);

-- A stored generated column with the default replica identity.
CREATE TABLE products (
	id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	name text NOT NULL,
	net_cents int NOT NULL CHECK (net_cents > 0),
	gross_cents int GENERATED ALWAYS AS (net_cents * 119 / 100) STORED
);

-- A stored generated column that is part of the replica identity.
CREATE TABLE stock (
	product int PRIMARY KEY REFERENCES products,
	on_hand int NOT NULL,
	reserved int NOT NULL DEFAULT 0,
	available int GENERATED ALWAYS AS (on_hand - reserved) STORED
);
ALTER TABLE stock REPLICA IDENTITY FULL;

CREATE TABLE orders (
	id bigserial,
	year int NOT NULL,
	customer int NOT NULL REFERENCES customers,
	product int NOT NULL REFERENCES products,
	status order_status NOT NULL DEFAULT 'open',
	PRIMARY KEY (id, year)
) PARTITION BY RANGE (year);
CREATE TABLE orders_2025 PARTITION OF orders FOR VALUES FROM (2025) TO (2026);
CREATE TABLE orders_2026 PARTITION OF orders FOR VALUES FROM (2026) TO (2027);

-- cart_items and page_views have a foreign key and no key of their own.
CREATE TABLE carts (id serial PRIMARY KEY, label text NOT NULL);
CREATE TABLE cart_items (cart int NOT NULL REFERENCES carts ON DELETE CASCADE, quantity int NOT NULL);
CREATE TABLE page_views (customer int REFERENCES customers, path text NOT NULL, details json);

CREATE TABLE documents (id serial PRIMARY KEY, content oid NOT NULL);

CREATE MATERIALIZED VIEW sales AS
SELECT o.year, count(*) AS orders, sum(p.gross_cents) AS gross_cents
FROM orders o JOIN products p ON p.id = o.product GROUP BY o.year;

INSERT INTO customers (email, name, attributes)
SELECT 'Customer' || i || '@example.com', 'Customer ' || i, hstore('tier', (i % 3)::text) FROM generate_series(1, 200) i;
INSERT INTO products (name, net_cents) SELECT 'Product ' || i, 100 * i FROM generate_series(1, 50) i;
INSERT INTO stock (product, on_hand) SELECT id, 1000 FROM products;
INSERT INTO orders (year, customer, product) SELECT 2025 + i % 2, 1 + i % 200, 1 + i % 50 FROM generate_series(1, 1000) i;
INSERT INTO carts (label) SELECT 'Cart ' || i FROM generate_series(1, 20) i;
INSERT INTO cart_items SELECT id, n FROM carts, generate_series(1, 3) n;
INSERT INTO page_views SELECT 1 + i % 200, '/products/' || i % 50, json_build_object('n', i) FROM generate_series(1, 500) i;
INSERT INTO documents (content)
SELECT lo_from_bytea(0, convert_to(string_agg(md5(d || '/' || i), '' ORDER BY i), 'UTF8'))
FROM generate_series(1, 3) d, generate_series(1, 2000) i GROUP BY d ORDER BY d;
REFRESH MATERIALIZED VIEW sales;

RESET ROLE;
