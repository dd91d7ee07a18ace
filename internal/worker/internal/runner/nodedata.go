package runner

import (
	"farm/internal/api"
	"farm/internal/credential"
	"farm/internal/sandbox"
)

// CheckGranted returns an error if a folder that a task has asked for would open the data of its
// farm's nodes to it. The check runs for each task, because a worker learns of these paths only
// after its start. A plain worker has no sandbox and needs no check: its tasks reach the paths
// anyway.
func (b *Base) CheckGranted(task *api.Assign, asked sandbox.Grants, plain *Plain) error {
	if len(asked) == 0 || plain != nil {
		return nil
	}
	if err := asked.CheckApart(b.NodePaths(task).Own); err != nil {
		return Lasting(err)
	}
	return nil
}

// NodePaths returns the paths with the data of this user's nodes. The field Own has the paths of
// the nodes in the task's farm.
func (b *Base) NodePaths(task *api.Assign) credential.NodePaths {
	return b.nodes.Paths(task.Cluster)
}
