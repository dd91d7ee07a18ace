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

// This file lets a farm free disk space when it stops. Nodes keep the chunks of large values as
// files, and remove an unused file only when no running upload can still refer to it. Cluster.Stop
// first calls tidy to establish that, then signals the nodes, and then calls waitTidied.

// tidyTimeout limits the wait for tidy. A farm without a leader keeps its unused files until its
// next start.
const tidyTimeout = 2 * time.Second

// tidy asks each running node with chunk files to have the low-water mark of uploads raised. The
// node can then remove its unused files when it stops.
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
	return p.waitExitWhile(c.stopGrace, func() bool {
		info, err := os.Stat(chunks)
		// A recent change of the folder means that the node still removes files.
		return err == nil && time.Since(info.ModTime()).Abs() < c.stopGrace/3
	})
}
