package localfarm

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/chunk/chunkdir"
)

// tidyTimeout limits the wait for tidy. A farm without a leader keeps its unused files until its
// next start.
const tidyTimeout = 2 * time.Second

// tidy lets the running nodes agree on the files that nothing needs any longer. Each node removes
// those when it stops.
func (c *Cluster) tidy(procs []*nodeProcess) {
	ctx, cancel := context.WithTimeout(context.Background(), tidyTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, p := range procs {
		if p == nil || p.hasExited() || chunkdir.In(c.path(c.nodes[i].ID)).Empty() {
			continue
		}
		wg.Go(func() {
			conn, err := c.Connect(i)
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = api.NewCopiesClient(conn).Tidy(ctx, &api.TidyRequest{}) // a failure costs only space
		})
	}
	wg.Wait()
}

// waitTidied waits for the end of node i, which was told to stop. The time limit begins again while
// the node removes files, which takes long after a job with many GiB. The node itself limits that
// time.
func (c *Cluster) waitTidied(i int, p *nodeProcess) error {
	chunks := filepath.Join(c.path(c.nodes[i].ID), chunkdir.Name)
	return p.waitExitWhile(c.grace, func() bool {
		info, err := os.Stat(chunks)
		// A recent change of the folder means that the node still removes files.
		return err == nil && time.Since(info.ModTime()).Abs() < c.grace/3
	})
}
