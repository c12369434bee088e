package admin

import (
	"net/url"
	"slices"
	"strings"
)

// keepParams removes all other parameters from the request, such as those that chat programs add to a link.
// It does not parse those parameters, because they may be malformed.
func (c *call) keepParams(params string, keepEmpty bool) {
	known := strings.Fields(params)
	pairs := slices.DeleteFunc(strings.Split(c.r.URL.RawQuery, "&"), func(pair string) bool {
		escaped, value, _ := strings.Cut(pair, "=")
		name, _ := url.QueryUnescape(escaped) // A malformed name becomes empty, and is unknown.
		return !slices.Contains(known, name) || value == "" && !keepEmpty
	})
	c.r = c.r.Clone(c.ctx())
	c.r.URL.RawQuery = strings.Join(pairs, "&")
}

// localAddress returns the address without any receipt if it names a page of the given list, and otherwise "".
// Anyone can write a link, so the result must never lead to another site.
func localAddress(address string, allowed []page) string {
	name, rawQuery, _ := strings.Cut(address, "?")
	query, err := url.ParseQuery(rawQuery)
	if err != nil || !slices.ContainsFunc(allowed, func(p page) bool { return p.Name == name }) {
		return ""
	}
	query.Del("done")
	return addressOf(name, query)
}

func addressOf(name string, query url.Values) string {
	return (&url.URL{Path: name, RawQuery: query.Encode()}).String()
}

// withParam appends a parameter to a relative address, unless the value is empty.
func withParam(address, name, value string) string {
	if value == "" {
		return address
	}
	separator := "?"
	if strings.Contains(address, "?") {
		separator = "&"
	}
	return address + separator + name + "=" + url.QueryEscape(value)
}

// backOf returns the page to which a page's address leads back, or "".
func backOf(address string) string {
	_, rawQuery, _ := strings.Cut(address, "?")
	query, _ := url.ParseQuery(rawQuery) // A malformed parameter counts as absent.
	return localAddress(query.Get("back"), pages())
}
