-- +goose Up

-- What people say of a domain and of a segment is read and written as a whole.
CREATE TABLE domain (
    id           integer     GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    key          text        NOT NULL UNIQUE,
    definition   jsonb       NOT NULL,
    version      bigint      NOT NULL,
    salt         bytea       NOT NULL,
    holdout_salt bytea       NOT NULL,
    created_at   timestamptz NOT NULL,
    updated_at   timestamptz NOT NULL
);

CREATE TABLE segment (
    id         integer     GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    key        text        NOT NULL UNIQUE,
    definition jsonb       NOT NULL,
    version    bigint      NOT NULL,
    list       integer     NOT NULL, -- 0: none
    listed     bigint      NOT NULL, -- units on it
    created_at timestamptz NOT NULL,
    updated_at timestamptz NOT NULL
);

-- A list never changes once a segment has it. To change what is on it is to write another one.
CREATE SEQUENCE segment_list AS integer;
CREATE TABLE segment_unit (
    unit_key uuid    NOT NULL,
    list     integer NOT NULL,
    PRIMARY KEY (list, unit_key)
);

-- Treatments that people try out.
CREATE TABLE forced (
    unit_key      uuid        NOT NULL,
    experiment_id integer     NOT NULL,
    treatment     text        NOT NULL,
    at            timestamptz NOT NULL,
    PRIMARY KEY (unit_key, experiment_id)
);

-- Tables of their own, as a column more would have to wait for every report that runs, and
-- everybody behind it.
CREATE TABLE layer_domain (
    layer_id integer NOT NULL PRIMARY KEY REFERENCES layer,
    domain   text    NOT NULL
);

-- Who made a version of a definition, and why.
CREATE TABLE change_note (
    change_id uuid NOT NULL PRIMARY KEY,
    author    text NOT NULL,
    reason    text NOT NULL
);
