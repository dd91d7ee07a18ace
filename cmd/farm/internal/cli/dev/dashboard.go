package dev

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

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/dashboard"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/credential"
	"farm/tasks"
)

// pageReadTimeout limits the time in which a browser sends its request to a local dashboard.
const pageReadTimeout = 30 * time.Second

func (a *actions) dashboardCommand() *cli.Command {
	var port int
	var nodeURL string
	return &cli.Command{
		Name: "dashboard", Usage: "show the farm in a browser", UsageText: "farm dashboard [--port N | --url URL] [flags]",
		Description: "Serve the dashboard on this machine until Ctrl-C, and print a link to it. The link signs one browser in, with " +
			"the rights of your token. It works once, within an hour.\n\n" +
			"With --url, send your token to the dashboard that a node serves at this address, print a link to it, and end.",
		Flags: cmdline.AddrFlags(
			&cli.IntFlag{Name: "port", Usage: "listen at port `N` of 127.0.0.1 (default: a free one)", Destination: &port},
			&cli.StringFlag{Name: "url", Usage: "only print a link to the dashboard of a node at `URL`", Destination: &nodeURL}),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			if port < 0 || port > math.MaxUint16 {
				return usage.Errorf("dashboard: --port must be between 0 and %d", math.MaxUint16)
			}
			if port != 0 && nodeURL != "" {
				return usage.Errorf("dashboard: use either --port or --url")
			}
			if err := a.io.MakeOutPrivate(); err != nil { // the link has the rights of the token
				return err
			}
			if nodeURL != "" {
				return a.printRemoteLink(c.Context, c.String("addr"), nodeURL)
			}
			a.farm.OnlyReads = true
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				return serveDashboard(ctx, conn.Client, port, func(link string) {
					fmt.Fprintln(a.io.Out, link)
					a.io.Message("the link works once; Ctrl-C stops the dashboard")
				})
			})
		}),
	}
}

// serveDashboard serves the pages on loopback until ctx ends. Port 0 selects a free port. It
// calls ready with the link.
func serveDashboard(ctx context.Context, client *tasks.Client, port int, ready func(link string)) error {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return fmt.Errorf("dashboard: %w", err)
	}
	defer listener.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Browsers send a cookie to all ports of a host, but only for its path. A random path keeps the
	// cookie from the servers of other users of this machine.
	secretPath := strings.ToLower(rand.Text()[:12])
	pages := dashboard.New(ctx, dashboard.Setup{URL: &url.URL{Scheme: "http", Host: listener.Addr().String(), Path: secretPath}})
	link, err := pages.Link(ctx, client)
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
func (a *actions) printRemoteLink(ctx context.Context, addr, nodeURL string) error {
	token, err := connect.TokenFor(ctx, addr)
	if err != nil {
		return err
	}
	if token == nil {
		return usage.Errorf(`dashboard: --url needs a token: run "farm login" or set %s. For an open farm, omit --url`, credential.TokenVariable)
	}
	link, err := dashboard.RequestLink(ctx, nodeURL, token.Text())
	if err != nil {
		return fmt.Errorf("dashboard: %w", err)
	}
	fmt.Fprintln(a.io.Out, link)
	return nil
}
