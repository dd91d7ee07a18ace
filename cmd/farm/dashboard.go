package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/dashboard"
	"farm/internal/credential"
	"farm/localfarm"
	"farm/tasks"
)

// pageReadTimeout limits the time in which a browser sends its request to a local dashboard.
const pageReadTimeout = 30 * time.Second

func (a *app) dashboardCommand() *cli.Command {
	var port int
	var remote string
	return &cli.Command{
		Name: "dashboard", Usage: "show the farm in a browser", UsageText: "farm dashboard [--port N | --url URL] [flags]",
		Description: "Serve the dashboard on this machine until Ctrl-C, and print a link to it. The link signs one browser in, with " +
			"the rights of your token. It works once, within an hour.\n\n" +
			"With --url, send your token to the dashboard that a node serves at this address, print a link to it, and end.",
		Flags: a.addrFlags(
			&cli.IntFlag{Name: "port", Usage: "listen at port `N` of 127.0.0.1 (default: a free one)", Destination: &port},
			&cli.StringFlag{Name: "url", Usage: "only print a link to the dashboard of a node at `URL`", Destination: &remote}),
		Action: func(c *cli.Context) error {
			if _, err := wantArgs(c, 0, 0); err != nil {
				return err
			}
			if port < 0 || port > math.MaxUint16 {
				return usageErrorf("dashboard: --port must be between 0 and %d", math.MaxUint16)
			}
			if port != 0 && remote != "" {
				return usageErrorf("dashboard: use either --port or --url")
			}
			if remote != "" {
				return a.printRemoteLink(c.Context, c.String("addr"), remote)
			}
			a.onlyReads = true
			return a.withFarm(c, func(ctx context.Context, conn *connection) error {
				return serveDashboard(ctx, conn.Client, port, func(link string) {
					fmt.Fprintln(a.io.out, link)
					a.io.message("the link works once; Ctrl-C stops the dashboard")
				})
			})
		},
	}
}

// serveDashboard serves the pages on loopback until ctx ends. It passes the link to ready.
func serveDashboard(ctx context.Context, c *tasks.Client, port int, ready func(link string)) error {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return fmt.Errorf("dashboard: %w", err)
	}
	defer listener.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Browsers send a cookie to all ports of a host, but only for its path. A random path keeps the
	// cookie from the servers of other users of this machine.
	pages := dashboard.New(ctx, dashboard.Setup{URL: &url.URL{Scheme: "http", Host: listener.Addr().String(), Path: strings.ToLower(rand.Text()[:12])}})
	link, err := pages.Link(ctx, c)
	if err != nil {
		return fmt.Errorf("dashboard: %w", err)
	}
	ready(link)
	server := &http.Server{Handler: pages, ReadTimeout: pageReadTimeout}
	context.AfterFunc(ctx, func() { _ = server.Close() }) // Serve reports errors of the listener
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("dashboard: %w", err)
	}
	return nil
}

// printRemoteLink prints a link to the dashboard of a node. addr only selects the token.
func (a *app) printRemoteLink(ctx context.Context, addr, remote string) error {
	token, err := tokenFor(ctx, addr)
	if err != nil {
		return err
	}
	if token == nil {
		return usageErrorf(`dashboard: --url needs a token: run "farm login" or set %s. For an open farm, omit --url`, credential.TokenVariable)
	}
	link, err := dashboard.RequestLink(ctx, remote, token.Text())
	if err != nil {
		return fmt.Errorf("dashboard: %w", err)
	}
	fmt.Fprintln(a.io.out, link)
	return nil
}

// tokenFor returns the token that commands use with a value of --addr, or nil.
func tokenFor(ctx context.Context, addr string) (*credential.Token, error) {
	if addr = orLogin(addr); addr != "" {
		addrs, err := splitAddrs(addr)
		if err != nil {
			return nil, err
		}
		return credential.Find(addrs)
	}
	dir, _ := findFolder()
	local, err := localfarm.Attach(ctx, dir)
	if errors.Is(err, localfarm.ErrNotRunning) {
		return credential.FromEnvironment()
	} else if err != nil {
		return nil, err
	}
	defer local.Release()
	return credential.Find(local.Addrs)
}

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
			return usageErrorf("node: --dashboard-url: %v", err)
		}
	}
	o.Pages = func(ctx context.Context, api string) http.Handler {
		return dashboard.New(ctx, dashboard.Setup{URL: public, Nodes: []string{api}})
	}
	return nil
}
