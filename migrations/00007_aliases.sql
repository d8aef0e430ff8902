-- +goose Up

-- Ids that belong to one person. Rows stay with the id that they were made for; new assignments
-- are written for the id that speaks for the person, which has a row of its own here. changed
-- is the transaction that did it last, in the row of who speaks also where another id came.
CREATE TABLE alias (
    unit_key uuid   NOT NULL PRIMARY KEY,
    person   uuid   NOT NULL,
    changed  bigint NOT NULL
);
CREATE INDEX alias_person ON alias (person);
CREATE INDEX alias_changed ON alias (changed);
