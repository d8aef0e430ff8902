DELETE FROM kept_run WHERE run_id = $1;

DELETE FROM kept_breakdown WHERE run_id = $1;
