-- +goose Up

-- The tables of package recommend/modelstore, whose comment shows how they work together.

CREATE TABLE model (
    name  text  NOT NULL PRIMARY KEY,
    state jsonb NOT NULL
);

-- What a training has made, in pieces that hold up no commit. None says anything about a person.
CREATE TABLE model_part (
    model text    NOT NULL REFERENCES model ON DELETE CASCADE,
    run   text    NOT NULL,
    no    integer NOT NULL,
    data  bytea   NOT NULL,
    PRIMARY KEY (model, run, no)
);
ALTER TABLE model_part ALTER data SET STORAGE EXTERNAL;

CREATE TABLE item_rule (
    name  text  NOT NULL PRIMARY KEY,
    stamp text  NOT NULL, -- another one with each change
    rule  jsonb NOT NULL
);
