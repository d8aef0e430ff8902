package gaps

// guessedPropertiesSQL selects the original properties of the imported event e, if only their types keep e from having the hash of the
// listed event u. Otherwise it selects no row.
//
// Releases up to 0.5 imported every cell that resembled a number or a boolean as such a value, so the same file now gives "2.10"
// where it gave 2.1. Those releases did not convert the strings in a JSON object of properties, and the event does not show where a
// string came from. The query therefore tries each combination of the first eight such strings, and converts all further strings. The
// bits of kept mark the strings that stay.
const guessedPropertiesSQL = `
		SELECT converted.properties
		FROM (
			SELECT array_agg(key ORDER BY key) AS names, count(*)::integer AS strings, array_agg(CASE
				WHEN cell ~* '^[tf]' THEN lower(cell)::jsonb
				WHEN cell LIKE '%.%' THEN to_jsonb(cell::float8::text::numeric + 0.0)
				ELSE cell::jsonb END ORDER BY key) AS guesses
			FROM jsonb_each_text(CASE WHEN e.is_imported AND jsonb_typeof(e.properties) = 'object' AND u.hash <> ` + fingerprintSQL + `
				THEN e.properties END) property (key, cell)
			WHERE jsonb_typeof(e.properties -> key) = 'string' AND length(cell) <= 256
				AND (cell ~ '^-?(0|[1-9][0-9]*)([.][0-9]+)?$' OR lower(cell) IN ('true', 'false'))
		) candidates
		CROSS JOIN generate_series(0, (1 << least(strings, 8)) - 1) kept
		CROSS JOIN LATERAL (
			SELECT e.properties || jsonb_object_agg(name, guess) AS properties
			FROM unnest(names, guesses) WITH ORDINALITY candidate (name, guess, no)
			WHERE no > 8 OR (kept >> (no::integer - 1)) & 1 = 0
		) converted
		WHERE converted.properties IS NOT NULL AND u.hash = ` + fingerprintStartSQL + `converted.properties` + fingerprintEndSQL + `
		LIMIT 1`
