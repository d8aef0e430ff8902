-- +goose Up

-- Units that an import found in another treatment than the one they have. Reports leave
-- them out.
CREATE TABLE assignment_conflict (
    run_id   integer NOT NULL,
    unit_key uuid    NOT NULL,
    PRIMARY KEY (run_id, unit_key)
);

-- What an order is worth is told by all the purchases that name it. Nobody may wait to write
-- events while this waits for a report to end, so it gives way and tries again.
-- +goose StatementBegin
DO $$
BEGIN
    PERFORM set_config('lock_timeout', '100ms', true);
    LOOP
        BEGIN
            ALTER TABLE event ADD COLUMN order_id text COLLATE "C";
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(0.4);
        END;
    END LOOP;
END
$$;
-- +goose StatementEnd
