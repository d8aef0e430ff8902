-- +goose Up

-- docs/internals/decisions/promotion.md explains these tables. The definitions are json, because jsonb would rewrite their numbers.
CREATE TABLE applied_definition (
    object          text    NOT NULL, -- the kind and the key, such as "flag new_search"
    is_exported     boolean NOT NULL, -- exported files and hand-written files have separate records
    applied         json,             -- the file's definition when the file last took effect
    waiting         json,             -- a later definition of the file, which had to wait for approval
    waiting_version bigint  NOT NULL, -- the version of the object at that time
    waiting_id      bigint  NOT NULL, -- the proposal or change request that the apply stored, or 0
    waiting_prefer  text    NOT NULL, -- the side that the apply preferred in conflicts
    PRIMARY KEY (object, is_exported)
);

-- The last deletion of each flag, segment and draft experiment. Their histories do not record a deletion.
CREATE TABLE definition_deletion (
    object text        NOT NULL PRIMARY KEY,
    author text        NOT NULL,
    reason text        NOT NULL,
    at     timestamptz NOT NULL
);

-- The results of the last day's applies, for requests that are repeated because their response was lost.
CREATE TABLE apply_receipt (
    id     uuid        NOT NULL PRIMARY KEY,
    result json        NOT NULL,
    at     timestamptz NOT NULL
);
