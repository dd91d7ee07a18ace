// Package dashboard serves web pages that show and change the state of a farm.
//
//	pages := dashboard.New(ctx, dashboard.Setup{URL: &url.URL{Scheme: "http", Host: "127.0.0.1:8080"}})
//	link, err := pages.Link(ctx, client) // signs one browser in, with the rights of client
//	…
//	err = http.ListenAndServe("127.0.0.1:8080", pages)
//
// The package reaches the farm only through package farm/tasks, with the token of the signed-in
// user, so the farm checks all rights. It never has rights of its own, never changes the farm for
// a GET request, and never asks the farm for pages that nobody looks at.
//
// A page is a function that loads data, and a template with the same name. An action is a function
// that changes the farm and names the next page. routes.go lists both. All pages are in one folder
// and all links are relative, so they work below any path.
//
// Each request of a signed-in browser is a visit. It embeds the login of that browser, which embeds
// the account of its token, with the client and the cache that pages use.
//
// An open page requests its own address again as an event stream. The server renders the page at
// intervals and sends it if it has changed. static/live.js merges it into the document.
package dashboard
