// Package admin serves a JSON API and a dashboard for operating a cluster, and has a [Client] for
// that API. Any node can serve it, and answers for the whole cluster.
//
//	mux.Handle("/admin/", admin.Handler(n, &admin.Options{
//		Authorize: admin.BearerTokens(map[string]admin.Access{
//			token: {User: "oncall", Permissions: admin.AllPermissions()},
//		}),
//	}))
//
// Every route needs one [Permission]. Without [Options.Authorize] the handler serves only the
// status of the cluster. Keys, values and the errors of your functions appear only with [PermRead].
// Each change is written to an audit log. The handler does not encrypt, so serve it with TLS beyond
// loopback.
//
// Keys, values and names may hold any bytes, and travel as [Text] without loss. Pass everything
// that you print through [Printable]. Tokens and revisions are JSON strings, because they can
// exceed the integers that JavaScript represents exactly.
//
// The package runs no goroutine between requests.
package admin
