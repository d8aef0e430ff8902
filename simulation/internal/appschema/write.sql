SET ROLE app_owner;

INSERT INTO customers (email, name) SELECT 'New' || count(*) || '@example.com', 'New customer' FROM customers;
UPDATE customers SET attributes = attributes || hstore('last_customer', lastval()::text) WHERE id = 1;

INSERT INTO products (name, net_cents) VALUES ('New product', 250);
INSERT INTO stock (product, on_hand) VALUES (lastval(), 10);
UPDATE products SET net_cents = net_cents + 1 WHERE id = 1;
UPDATE stock SET reserved = reserved + 1 WHERE product = 1;
DELETE FROM stock WHERE product = (SELECT min(product) FROM stock WHERE product > 1);

-- The update moves a row to another partition.
INSERT INTO orders (year, customer, product) VALUES (2025, 1, 1), (2026, 2, 2);
UPDATE orders SET year = 2026, status = 'paid' WHERE id = (SELECT min(id) FROM orders_2025);
DELETE FROM orders WHERE id = (SELECT min(id) FROM orders_2026 WHERE status = 'open');

INSERT INTO carts (label) VALUES ('New cart');
INSERT INTO cart_items VALUES (lastval(), 1);
UPDATE cart_items SET quantity = quantity + 1;
DELETE FROM carts WHERE id = (SELECT min(id) FROM carts) AND id <> lastval();

INSERT INTO page_views VALUES (1, '/checkout', '{}');
REFRESH MATERIALIZED VIEW sales;

RESET ROLE;
