package node

import (
	"net"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/view/console"
)

const (
	defaultHTTPPort = ":7402"
	defaultHTTP     = "127.0.0.1" + defaultHTTPPort
)

// monitorOptions are the settings of logs, metrics and traces.
type monitorOptions struct {
	logOptions
	httpAddr      string
	defaultAddrs  bool // the user has set neither --listen nor --raft
	defaultSample bool // the user has not set --trace-sample
}

func (o *nodeOptions) monitorFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "http", Destination: &o.httpAddr,
			Usage: "serve probes, metrics and the dashboard at `ADDRESS`, or \"off\" (default: " + defaultHTTP + "; a free port if you set --listen or --raft to loopback)"},
		&cli.StringFlag{Name: "http-cert", Usage: "use the certificate in the PEM `FILE` for HTTPS (default: one from the farm's authority)", Destination: &o.HTTP.CertFile},
		&cli.StringFlag{Name: "http-key", Usage: "read the key for --http-cert from the PEM `FILE`", Destination: &o.HTTP.KeyFile},
		&cli.StringFlag{Name: "otlp-endpoint", Usage: "send traces to the collector at `URL`, with OTLP over HTTP (default: OTEL_EXPORTER_OTLP_ENDPOINT, or no traces)", Destination: &o.Traces.Endpoint},
		&cli.Float64Flag{Name: "trace-sample", Usage: "begin a trace for this `SHARE` of the tasks whose submitter has none, from 0 to 1", Value: 1, Destination: &o.Traces.Sample},
	}, o.logFlags()...)
}

// setUpMonitoring checks the settings and copies them to Config. It starts nothing.
func (o *nodeOptions) setUpMonitoring(streams *console.Streams) (err error) {
	if o.Logger, err = o.logger("node", streams); err != nil {
		return err
	}
	o.Traces.AdoptEnvironment(!o.defaultSample, o.Logger)
	switch {
	case o.httpAddr == "off":
		return nil
	case o.httpAddr != "":
		o.HTTP.Address = o.httpAddr
	case o.mayNeedHTTPPort():
		o.HTTP.Address, o.HTTP.Optional = "127.0.0.1:0", true // any free port
	default:
		o.HTTP.Address, o.HTTP.Optional = defaultHTTP, true
	}
	return nil
}

// mayNeedHTTPPort reports whether this node or another one on its machine may need the default HTTP
// port for its API or for raft. Scripts that start several nodes on one machine often count their
// ports up from 7400.
func (o *nodeOptions) mayNeedHTTPPort() bool {
	isLoopback := func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return host == "localhost" || net.ParseIP(host).IsLoopback()
	}
	ownAddrs := []string{o.Listen, o.Raft, o.Advertise, o.AdvertiseRaft}
	sharesMachine := (!o.defaultAddrs && slices.ContainsFunc(ownAddrs, isLoopback)) || slices.ContainsFunc(o.Join, isLoopback)
	takesHTTPPort := func(addr string) bool {
		// Raft usually has the port below that of the API, so an API at 7403 implies 7402.
		return strings.HasSuffix(addr, defaultHTTPPort) || strings.HasSuffix(addr, ":7403")
	}
	return sharesMachine || slices.ContainsFunc(slices.Concat(ownAddrs, o.Join), takesHTTPPort)
}
