-- +goose Up

-- What people have written about an experiment, with the days that it speaks of.
CREATE TABLE note (
    experiment_id integer     NOT NULL REFERENCES experiment ON DELETE CASCADE,
    id            text        NOT NULL,
    text          text        NOT NULL,
    first_day     date,
    last_day      date,
    author        text        NOT NULL,
    at            timestamptz NOT NULL,
    PRIMARY KEY (experiment_id, id)
);

-- The gist of each experiment's report when somebody last asked for that. It can be made again.
CREATE TABLE report_gist (
    experiment_id integer     NOT NULL PRIMARY KEY REFERENCES experiment ON DELETE CASCADE,
    at            timestamptz NOT NULL,
    gist          jsonb       NOT NULL
);
