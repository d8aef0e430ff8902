SELECT pg_stat_get_tuples_inserted('touched'::regclass);
