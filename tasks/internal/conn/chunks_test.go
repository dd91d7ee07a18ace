package conn

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
)

// stalledNode receives chunks, and answers only when it can resume.
type stalledNode struct {
	api.PartsClient
	received atomic.Int64 // bytes
	resume   chan struct{}
}

func (n *stalledNode) Put(_ context.Context, q *api.PutParts, _ ...grpc.CallOption) (*api.PartsKept, error) {
	n.received.Add(int64(len(q.Parts[0])))
	<-n.resume
	return &api.PartsKept{}, nil
}

func TestUploadsOfAClientShareALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const uploads, small = 20, 1000
		node := &stalledNode{resume: make(chan struct{})}
		client, part := pacedUploads{node, semaphore.NewWeighted(maxUploading)}, make([]byte, transfer.MaxMessageBytes)
		put := func(part []byte) {
			if _, err := client.Put(t.Context(), &api.PutParts{Parts: [][]byte{part}}); err != nil {
				t.Error(err)
			}
		}
		for range uploads {
			go put(part)
		}
		synctest.Wait()
		go put(part[:small])
		synctest.Wait()
		if got := node.received.Load(); got != maxUploading+small {
			t.Errorf("a node that does not answer has received %d bytes", got)
		}
		close(node.resume)
		synctest.Wait()
		if got := node.received.Load(); got != uploads*transfer.MaxMessageBytes+small {
			t.Errorf("the node has received %d bytes in all", got)
		}
	})
}
