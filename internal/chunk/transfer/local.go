package transfer

import (
	"context"
	"path/filepath"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
)

// localClient is a client with access to the folder of its farm.
type localClient struct {
	api.PartsClient
	folder farmFolder
}

// ThroughFolder returns a client with which Upload, Download and DownloadValue pass large chunks
// through the folder of a local farm. The calls then carry only names, and the nodes still check
// the caller's rights. If a file cannot be used, its bytes travel in a message. With the folder "",
// all bytes do.
func ThroughFolder(c api.PartsClient, folder string) api.PartsClient {
	return localClient{PartsClient: c, folder: farmFolder(folder)}
}

// farmFolder is the folder of a local farm, or empty.
type farmFolder string

// folderOf returns the folder of a client from ThroughFolder, and "" for any other client.
func folderOf(c api.PartsClient) farmFolder {
	local, _ := c.(localClient)
	return local.folder
}

// chunksOf returns the chunks of the given node, or nil if this process has no access to them.
func (f farmFolder) chunksOf(node string) *chunkdir.Dir {
	if f == "" || !filepath.IsLocal(node) {
		return nil
	}
	return chunkdir.In(filepath.Join(string(f), node))
}

func isWorthStaging(c chunk.Chunk) bool { return len(c.Bytes) >= chunk.MinBytes }

// putStaged sends one message. If dir is not nil, it stages the large chunks: it writes them into
// that folder of the node, and the message carries only the names of the files.
func (r *remote) putStaged(ctx context.Context, dir *chunkdir.Dir, chunks []chunk.Chunk) (*api.PartsKept, error) {
	request := &api.PutParts{Owner: r.owner}
	for _, c := range chunks {
		if dir != nil && isWorthStaging(c) {
			if name, err := dir.Stage(c); err == nil {
				defer dir.Unstage(name)
				request.Staged = append(request.Staged, name)
				continue
			}
		}
		request.Parts = append(request.Parts, c.Bytes)
	}
	if len(request.Staged) > 0 {
		failpoint.Here("upload.staged")
	}
	return r.client.Put(ctx, request, WithoutCopies())
}
