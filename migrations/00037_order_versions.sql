-- +goose Up

-- The orders from files and tables whose totals were archived or deleted, until their month is complete again.
CREATE TABLE removed_order (
    hash         uuid    NOT NULL, -- the order's anonymous ID
    month        text    NOT NULL,
    is_anonymous boolean NOT NULL, -- the buyer was erased before the removal
    PRIMARY KEY (hash, month)
);
CREATE INDEX removed_order_month ON removed_order (month);

-- docs/internals/decisions/order-versions.md explains these columns, which only purchases with an order ID use. valid_from is when a
-- version of an order took effect. valid_until is when the order left the event's unit. Without a default, no partition is rewritten.
-- +goose StatementBegin
DO $$
DECLARE
    replace_view text;
BEGIN
    LOOP
        BEGIN
            -- This lock blocks no reader or writer. Waiting for it interrupts autovacuum, and holding it keeps the current partition current.
            LOCK TABLE event IN SHARE UPDATE EXCLUSIVE MODE;
            SELECT format('CREATE OR REPLACE VIEW event_intake AS SELECT * FROM ONLY %s', rel) INTO STRICT replace_view FROM event_partition WHERE is_current;
            -- Writers queue behind the wait for the other locks, so that wait is short and is repeated.
            PERFORM set_config('lock_timeout', '100ms', true);
            EXECUTE replace_view; -- This changes nothing yet, but locks the view before the tables, as writers do.
            ALTER TABLE event ADD COLUMN valid_from timestamptz, ADD COLUMN valid_until timestamptz;
            EXECUTE replace_view;
            EXIT;
        EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
