package memnode

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/replica/internal/service"
	"farm/scheduler/record"
)

// A node in memory lacks several components of a real node. This file has their stand-ins, most of
// which refuse the call or do nothing.

// limitedService refuses the calls that need keys, or a worker for other work than handlers.
type limitedService struct{ *service.Service }

// Write implements route.CallServer.
func (s limitedService) Write(c *route.Call) {
	const remedy = "start a real one with package localfarm"
	job := c.GetOpenJob().GetSpec()
	scheduled := c.GetPutSchedule().GetSchedule().GetTask()
	kind := kinds.Of(cmp.Or(c.GetSubmit().GetKind(), job.GetKind(), scheduled.GetKind()), "")
	switch {
	case kind.Has(kinds.Bundles): // programs and commands can have bundles of files
		c.Fail(api.Code_INVALID, "a farm in memory runs no %s: %s", kind.Name.Plural(), remedy)
	case job.GetFoldNamespace() != "":
		c.Fail(api.Code_INVALID, "a farm in memory runs no folds: %s", remedy)
	case c.GetSecure() != nil:
		c.Fail(api.Code_INVALID, "a farm in memory has no tokens: %s", remedy)
	default:
		s.Service.Write(c)
	}
}

func skipCodeCheck(context.Context, *api.CheckCode) (*api.Findings, error) {
	return warning.NotChecked("a farm in memory has no compiler"), nil
}

func refuseBackup(security.Caller, api.Farm_BackupServer) error {
	return status.Error(codes.Unimplemented, "a farm in memory has no backups")
}

// singleMember is the service.Members of a node without others.
type singleMember struct{ addr string }

// Nodes implements service.Members.
func (m singleMember) Nodes(context.Context, bool, bool) []*api.NodeInfo {
	return []*api.NodeInfo{{Id: nodeID, Api: m.addr, Role: "leader", Voter: true, Reachable: true, Level: record.NewestLevel}}
}

// LeaveOpenStage implements service.Members.
func (singleMember) LeaveOpenStage(context.Context, *record.Secure) error {
	return errors.ErrUnsupported
}

// AwaitSpread implements service.Members.
func (singleMember) AwaitSpread(context.Context, bool) string { return "" }

// noFiles is the values.Files of a node whose chunks are all in its state.
type noFiles struct{}

var errNoFiles = errors.New("a farm in memory has no files")

func (noFiles) Upload(context.Context, []chunk.Chunk, func(uint64) error) error { return errNoFiles }
func (noFiles) ReadOrLost(context.Context, chunk.Hash) ([]byte, error)          { return nil, errNoFiles }
func (noFiles) HasLosses() bool                                                 { return false }
func (noFiles) Absent([]chunk.Hash) []chunk.Hash                                { return nil }
func (noFiles) Wanted(context.Context, []chunk.Hash) []chunk.Hash               { return nil }
func (noFiles) LostUsers(context.Context) []string                              { return nil }
func (noFiles) LocalFolder() string                                             { return "" }
func (noFiles) PrepareStaging() bool                                            { return false }

func (noFiles) SelectFiles(hashes []chunk.Hash) (inFiles, others []chunk.Hash) { return nil, hashes }

func (noFiles) FindStaged(names []string, _ func(int, func() []byte) bool) ([]chunk.Chunk, error) {
	if len(names) > 0 {
		return nil, errNoFiles
	}
	return nil, nil
}
