package replica

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/replica/internal/errs"
)

// A new node must not accept the stream of a client that knows its cluster, because the node may
// then join another one.
func TestNewNodeRefusesClientsOfAnyCluster(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(testContext(t))
		addr, listens, ended := freeAddr(t), make(chan bool), make(chan error)
		cfg := Config{Data: t.TempDir(), Listen: addr, NoWork: true, Join: []string{addr}, OnListen: func() { close(listens) }}
		go func() {
			_, err := Start(ctx, cfg)
			ended <- err
		}()
		defer cancel()
		select {
		case err := <-ended:
			t.Fatal(err)
		case <-listens:
		}
		s, err := dial(t, addr).Do(metadata.AppendToOutgoingContext(ctx, api.ClusterKey, "c-old"))
		if err == nil {
			_, err = s.Recv()
		}
		if !strings.Contains(errs.Reason(err), "does not know its cluster") {
			t.Error(err)
		}
		cancel()
		<-ended
	})
}
