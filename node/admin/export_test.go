package admin

// Routes returns every route as "METHOD name".
func Routes() (all []string) {
	for _, rt := range routes() {
		all = append(all, rt.method+" "+rt.name)
	}
	return all
}

// Screens returns the names of the dashboard's pages and actions.
func Screens() (all []string) {
	for _, p := range pages() {
		all = append(all, p.Name)
	}
	for name := range actions() {
		all = append(all, name)
	}
	return all
}

// ErrorOf returns the answer that describes err.
func ErrorOf(err error) *Error { return errorOf(err) }
