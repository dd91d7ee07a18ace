package work

import (
	"context"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/program/gobuild"
	"farm/tasks"
)

// LoadMethods reads the package in a folder, and checks that it has methods.
func LoadMethods(ctx context.Context, streams *console.Streams, dir string, o tasks.BuildOptions) (*Folder, error) {
	return readFolder(ctx, streams, dir, o, (*gobuild.Package).CheckMethods)
}
