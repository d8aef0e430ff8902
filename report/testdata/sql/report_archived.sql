SELECT $1::integer IS NOT NULL AND EXISTS (SELECT FROM moved_month WHERE events > 0 AND month BETWEEN $2 AND $3);
