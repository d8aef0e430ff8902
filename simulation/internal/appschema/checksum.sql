SELECT string_agg(format('%s %s %s', name, n, hash), E'\n' ORDER BY name COLLATE "C") FROM (
	SELECT name, count(*) AS n, md5(string_agg(line, E'\n' ORDER BY line COLLATE "C")) AS hash FROM (
		SELECT 'customers', t::text FROM public.customers t
		UNION ALL SELECT 'products', t::text FROM public.products t
		UNION ALL SELECT 'stock', t::text FROM public.stock t
		UNION ALL SELECT tableoid::regclass::text, t::text FROM public.orders t
		UNION ALL SELECT 'carts', t::text FROM public.carts t
		UNION ALL SELECT 'cart_items', t::text FROM public.cart_items t
		UNION ALL SELECT 'page_views', t::text FROM public.page_views t
		UNION ALL SELECT 'sales', t::text FROM public.sales t
		UNION ALL SELECT 'documents', id || ' ' || md5(lo_get(content)) FROM public.documents
	) lines (name, line) GROUP BY name
) sums
