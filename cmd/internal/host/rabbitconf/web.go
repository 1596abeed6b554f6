package rabbitconf

import "time"

// webRules translate what browsers, proxies and scrapers receive.
func webRules() []rule {
	return []rule{
		flag("management.path_prefix", "http-path-prefix"),
		{"management.cors.allow_origins management.cors.allow_origins.*", "`--cors-origins`", func(t *translator, e entry) {
			if _, none := t.entries["management.cors.allow_origins"]; !none {
				t.add("cors-origins", e.value, e)
			}
		}},
		optional(duration("management.cors.max_age", "cors-max-age", time.Second, 0, 365*24*time.Hour)),
		header("management.csp.policy", "Content-Security-Policy"),
		header("management.hsts.policy", "Strict-Transport-Security"),
		header("management.headers.content_type_options", "X-Content-Type-Options"),
		header("management.headers.xss_protection", "X-XSS-Protection"),
		header("management.headers.frame_options", "X-Frame-Options"),
		ignored("management.cors.* management.csp.* management.hsts.* management.headers.*", "Warren sends no such header"),
		flag("prometheus.path", "metrics-path"),
		toggle("prometheus.return_per_object_metrics", "metrics-per-object"),
	}
}

func header(key, name string) rule {
	return rule{key, "`--http-headers`", func(t *translator, e entry) {
		if withoutComment(e.value) != "" {
			t.add("http-headers", name+":"+e.value, e)
		}
	}}
}
