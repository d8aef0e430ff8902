SELECT EXISTS (SELECT FROM moved_month WHERE events > 0 AND month BETWEEN $1 AND $2);
