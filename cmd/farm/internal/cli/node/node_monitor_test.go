package node

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
	"farm/replica"
)

func TestDefaultHTTPLeavesPortsForOtherNodes(t *testing.T) {
	const free = "127.0.0.1:0"
	for _, c := range []struct{ http, listen, join, want string }{
		{want: defaultHTTP},
		{listen: "10.0.0.1:7401", join: "10.0.0.2:7401", want: defaultHTTP},
		{listen: "127.0.0.1:7401", want: free},
		{join: "localhost:7411", want: free},
		{listen: ":7401", join: "10.0.0.1:7402", want: free},
		{http: "off"},
		{http: ":80", listen: "127.0.0.1:7401", want: ":80"},
	} {
		o := nodeOptions{Config: replica.Config{Listen: c.listen, Join: strings.Fields(c.join)},
			monitorOptions: monitorOptions{logOptions: logOptions{logLevel: "info", logFormat: "text"}, httpAddr: c.http, defaultAddrs: c.listen == ""}}
		if err := o.setUpMonitoring(&console.Streams{}); err != nil || o.HTTP.Address != c.want || o.HTTP.Optional != (c.http == "") {
			t.Errorf("%+v: %+v, %v", c, o.HTTP, err)
		}
	}
}

func TestUnusableEndpointInEnvironmentOnlyWarns(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "https://user:password@collector.invalid")
	var log strings.Builder
	o := nodeOptions{monitorOptions: monitorOptions{logOptions: logOptions{logLevel: "info", logFormat: "text"}}}
	err := o.setUpMonitoring(&console.Streams{Err: &log})
	o.logQueue.flush()
	if err != nil || o.Traces.Endpoint != "" || !strings.Contains(log.String(), "no traces") || strings.Contains(log.String(), "password") {
		t.Errorf("endpoint %q, %v, log: %s", o.Traces.Endpoint, err, &log)
	}
}

func TestLastErrorOfNodeIsJSON(t *testing.T) {
	var log strings.Builder
	o := nodeOptions{monitorOptions: monitorOptions{logOptions: logOptions{logLevel: "info", logFormat: "json"}}}
	if err := o.setUpMonitoring(&console.Streams{Err: &log}); err != nil {
		t.Fatal(err)
	}
	if err := o.logFailure(o.Logger, "this node ends", replica.ErrJoin); !errors.Is(err, replica.ErrJoin) || !errors.Is(err, cmdline.ErrSilent) || !json.Valid([]byte(log.String())) {
		t.Errorf("%v, log %s", err, &log)
	}
}
