package httpapi

// Routes returns the method and path pattern of every route, separated by a space.
func Routes() (list []string) {
	for _, r := range newAPI(Config{}).routes() {
		list = append(list, r.method+" "+r.pattern)
	}
	return list
}
