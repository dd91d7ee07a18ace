package node

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/dashboard"
	"farm/cmd/farm/internal/httpapi"
	"farm/cmd/farm/internal/view/usage"
)

// pageOptions are the settings of the dashboard that a node serves.
type pageOptions struct {
	dashboardURL string
	noDashboard  bool
}

func (o *nodeOptions) pageFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "dashboard-url", Usage: "accept the host name and path of `URL`, at which browsers reach the dashboard", Destination: &o.dashboardURL},
		&cli.BoolFlag{Name: "no-dashboard", Usage: "serve only metrics and probes at --http, without the dashboard and the HTTP API", Destination: &o.noDashboard},
	}
}

// setUpPages checks the settings of the dashboard, and sets Config.Pages to it and to the HTTP API.
func (o *nodeOptions) setUpPages() error {
	if o.noDashboard {
		return nil
	}
	publicURL := &url.URL{}
	if o.dashboardURL != "" {
		var err error
		if publicURL, err = dashboard.ParseURL(o.dashboardURL); err != nil {
			return usage.Errorf("node: --dashboard-url: %v", err)
		}
	}
	o.Pages = func(ctx context.Context, apiAddr string) http.Handler {
		pages := dashboard.New(ctx, dashboard.Setup{URL: publicURL, Nodes: []string{apiAddr}})
		apiHandler := httpapi.New(ctx, httpapi.Setup{Nodes: []string{apiAddr}, Host: publicURL.Hostname()})
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, httpapi.Prefix) {
				apiHandler.ServeHTTP(w, r)
			} else {
				pages.ServeHTTP(w, r)
			}
		})
	}
	return nil
}
