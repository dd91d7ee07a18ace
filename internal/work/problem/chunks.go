package problem

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
)

// The farm stores files and large values in chunks, of which the nodes keep copies. Each node
// reports how many chunks it lacks, with a digest of them, so equal digests mean the same chunks.

// maxLackTime is the time for which a node can lack a chunk before that is a problem.
const maxLackTime = 10 * time.Second

// chunks adds the chunks that have too few copies: one problem if all nodes that answer lack the
// same ones, and otherwise one for each node.
func (f *finder) chunks() {
	if lost := LostChunks(f.Status); lost > 0 {
		r := see("farm restore --help")
		if !allAnswer(f.Status) {
			r = remedy{"Start the silent nodes", "farm node list"}
		}
		owners := ""
		if len(f.LostUsers) > 0 {
			owners = ", and they belong to " + strings.Join(f.LostUsers, ", ")
		}
		f.add(Node, "chunks", r, "chunks are lost: no node that answers has an intact copy of %d of them%s", lost, owners)
		return
	}
	for _, n := range f.Status.GetNodes() {
		if lacksChunksTooLong(n) {
			r := remedy{"Check its disk unless the number falls", "farm status"}
			f.add(Node, "chunks of "+n.Id, r, "chunks of files or large values have too few copies: node %s lacks %d of them", n.Id, n.Copies.Lacking)
		}
	}
}

// LostChunks returns the number of lacking chunks if all nodes that answer lack the same ones, and
// otherwise 0. If all nodes answer, no copy can be on its way, so the chunks count at once.
func LostChunks(status *api.Status) uint64 {
	// Take the report of any node whose lack counts, and compare it with those of the others.
	i := slices.IndexFunc(status.GetNodes(), func(n *api.NodeInfo) bool { return lacksChunksTooLong(n) || allAnswer(status) })
	if i < 0 {
		return 0
	}
	report := status.Nodes[i].Copies
	for _, n := range status.Nodes {
		if n.Reachable && !bytes.Equal(n.Copies.GetDigest(), report.GetDigest()) {
			return 0
		}
	}
	return report.GetLacking()
}

// SurelyLostChunks is LostChunks, but returns 0 while a node that does not answer may have the
// chunks.
func SurelyLostChunks(status *api.Status) uint64 {
	if !allAnswer(status) {
		return 0
	}
	return LostChunks(status)
}

func lacksChunksTooLong(n *api.NodeInfo) bool {
	return time.Duration(n.Copies.GetLackingFor()) > maxLackTime
}

func allAnswer(status *api.Status) bool {
	return !slices.ContainsFunc(status.GetNodes(), func(n *api.NodeInfo) bool { return !n.Reachable })
}
