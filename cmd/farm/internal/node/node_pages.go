package node

import (
	"context"
	"net/http"
	"net/url"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/dashboard"
)

// pageOptions are the settings of the dashboard that a node serves.
type pageOptions struct {
	dashboardURL string
	noDashboard  bool
}

func (o *nodeOptions) pageFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "dashboard-url", Usage: "accept the host name and path of `URL`, at which browsers reach the dashboard", Destination: &o.dashboardURL},
		&cli.BoolFlag{Name: "no-dashboard", Usage: "serve only metrics and probes at --http", Destination: &o.noDashboard},
	}
}

// setUpPages checks the settings of the dashboard and sets Config.Pages.
func (o *nodeOptions) setUpPages() error {
	if o.noDashboard {
		return nil
	}
	var public *url.URL
	if o.dashboardURL != "" {
		var err error
		if public, err = dashboard.ParseURL(o.dashboardURL); err != nil {
			return cmdline.UsageErrorf("node: --dashboard-url: %v", err)
		}
	}
	o.Pages = func(ctx context.Context, api string) http.Handler {
		return dashboard.New(ctx, dashboard.Setup{URL: public, Nodes: []string{api}})
	}
	return nil
}
