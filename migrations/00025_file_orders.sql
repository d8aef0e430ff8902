-- +goose NO TRANSACTION
-- +goose Up

-- This index finds the purchases that files have loaded for an order, whichever unit they belong to.
-- It covers only version 5 UUIDs, which imports and feeds derive. Events with random IDs, as SDKs send
-- them, do not pay for the index. A concurrent build blocks no writer, but leaves an invalid index
-- if it is interrupted.
DROP INDEX CONCURRENTLY IF EXISTS event_file_order;
CREATE INDEX CONCURRENTLY event_file_order ON event (order_id, unit_key)
WHERE order_id IS NOT NULL AND get_byte(uuid_send(id), 6) / 16 = 5;
