package security

import (
	"cmp"
	"context"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionalphapb "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/work/warning"
	"farm/replica/internal/errs"
	"farm/replica/internal/gate"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A request passes up to four checks. Methods and calls without a rule are refused.
//
//   - CheckMethod checks the role for the gRPC method.
//   - CheckCall checks the role and the names of a call, before the node reads or plans anything.
//   - The scheduler checks each command when it applies it, see record.As.
//   - The service removes objects from the answer to which the token does not apply.

// rule describes who may make a request.
type rule struct {
	right    record.Right // a token needs one of these rights; 0: the request is only for nodes
	needsKey bool         // anonymous callers are refused, except for methods of an unsecured node

	// The object to which a token with patterns must apply. At most one of these names is set.
	namespace string
	task      string
	job       string
	schedule  string
	queue     string
}

const anyRight = ^record.Right(0)

// readsTask has the rights that permit a look at the outcome of a task to which the token applies.
const readsTask = record.MayRead | record.MayCall

var methodRules = map[string]rule{
	api.Farm_Do_FullMethodName:          {right: anyRight}, // ruleOf has the rules of calls
	api.Farm_One_FullMethodName:         {right: anyRight},
	api.Farm_Watch_FullMethodName:       {right: readsTask},
	api.Farm_Backup_FullMethodName:      {right: record.MayManage},
	api.Workers_Attach_FullMethodName:   {right: record.MayWork | record.MayCompute},
	api.Locator_Locate_FullMethodName:   {right: record.MayWork | record.MayCompute},
	api.Relay_Carry_FullMethodName:      {right: record.MayWork | record.MayCompute},
	api.Parts_Offer_FullMethodName:      {right: record.MayRun | record.MayCall | record.MayWork | record.MayCompute},
	api.Parts_Put_FullMethodName:        {right: record.MayRun | record.MayCall | record.MayWork | record.MayCompute},
	api.Parts_Get_FullMethodName:        {right: readsTask | record.MayCompute}, // only readers of a value know the hashes of its chunks; see also ChunkWorker
	api.Copies_Store_FullMethodName:     {needsKey: true},
	api.Copies_Fetch_FullMethodName:     {needsKey: true},
	api.Copies_Fence_FullMethodName:     {needsKey: true},
	api.Copies_Tidy_FullMethodName:      {right: record.MayManage},
	api.Peers_Info_FullMethodName:       {right: record.MayManage},
	api.Peers_Remove_FullMethodName:     {right: record.MayManage},
	api.Peers_HandOver_FullMethodName:   {right: record.MayManage},
	api.Peers_Join_FullMethodName:       {needsKey: true},
	api.Peers_StoreLoops_FullMethodName: {needsKey: true},
	api.Peers_GetTrust_FullMethodName:   {needsKey: true},

	healthpb.Health_Check_FullMethodName: {right: anyRight},
	healthpb.Health_List_FullMethodName:  {right: anyRight},
	healthpb.Health_Watch_FullMethodName: {right: anyRight},

	reflectionpb.ServerReflection_ServerReflectionInfo_FullMethodName:      {right: record.MayRead},
	reflectionalphapb.ServerReflection_ServerReflectionInfo_FullMethodName: {right: record.MayRead},
}

// ruleOf returns the rule of a call, or the zero rule for an unknown call. In a case with several
// kinds of call, the getters of the absent kinds return "", so cmp.Or picks the right name.
func ruleOf(call *api.Call) rule {
	const read, run = record.MayRead, record.MayRun
	switch op := call.Op.(type) {
	case *api.Call_Status:
		return statusRule(op.Status)
	case *api.Call_ListTasks, *api.Call_ListJobs, *api.Call_ListNamespaces, *api.Call_ListSchedules:
		return rule{right: read}
	case *api.Call_ListQueues:
		return rule{right: read, queue: op.ListQueues.GetName()}
	case *api.Call_Wait, *api.Call_GetTask, *api.Call_GetWork:
		return rule{right: readsTask, task: cmp.Or(call.GetWait().GetId(), call.GetGetTask().GetId(), call.GetGetWork().GetTask())}
	case *api.Call_GetJob, *api.Call_ListFailures:
		return rule{right: read, job: cmp.Or(call.GetGetJob().GetId(), call.GetListFailures().GetJob())}
	case *api.Call_Get, *api.Call_GetNamespace, *api.Call_GetHistory:
		return rule{right: read, namespace: cmp.Or(call.GetGet().GetNamespace(), call.GetGetNamespace().GetName(), call.GetGetHistory().GetNamespace())}
	case *api.Call_ReadVariables: // readVariables checks each namespace
		return rule{right: read}
	case *api.Call_SearchTasks, *api.Call_GetOverview: // the index applies the patterns of the token
		return rule{right: read}
	case *api.Call_ListAttempts:
		return rule{right: read, task: op.ListAttempts.GetTask()}
	case *api.Call_GetActivity, *api.Call_CountCalls:
		return rule{right: read, namespace: cmp.Or(call.GetGetActivity().GetNamespace(), call.GetCountCalls().GetPattern())}
	case *api.Call_ListMapTasks:
		return rule{right: read, job: op.ListMapTasks.GetJob()}
	case *api.Call_ListChanges:
		return rule{right: read, namespace: op.ListChanges.GetNamespace()}
	case *api.Call_ListDeployments, *api.Call_GetDeployment, *api.Call_ListMessages, *api.Call_GetStep, *api.Call_ListLoops:
		return rule{right: read} // their views apply the patterns of the token
	case *api.Call_ListMethods:
		return rule{right: read | record.MayCall, namespace: op.ListMethods.GetNamespace()}
	case *api.Call_ReadObject: // it runs code, so it needs the right of a call; readObject checks the method
		return rule{right: run | record.MayCall, namespace: op.ReadObject.GetNamespace()}
	case *api.Call_GetSchedule:
		return rule{right: read, schedule: op.GetSchedule.GetName()}

	case *api.Call_Set, *api.Call_Delete, *api.Call_Import: // the node reads the namespace to plan the command
		return rule{right: run, namespace: cmp.Or(call.GetSet().GetNamespace(), call.GetDelete().GetNamespace(), call.GetImport().GetNamespace())}
	case *api.Call_CheckCode: // it only reads, but it costs as much as a small task
		return rule{right: run}
	case *api.Call_CancelJob, *api.Call_RetryJob:
		return rule{right: run, job: cmp.Or(call.GetCancelJob().GetId(), call.GetRetryJob().GetId())}
	case *api.Call_PutSchedule, *api.Call_ChangeSchedule:
		return rule{right: run, schedule: cmp.Or(call.GetPutSchedule().GetSchedule().GetName(), call.GetChangeSchedule().GetName())}
	case *api.Call_KeepReceipt, *api.Call_OpenStep, *api.Call_ChangeStep, *api.Call_Deploy, *api.Call_RemoveDeployment:
		return rule{right: run}
	case *api.Call_Submit, *api.Call_Detach:
		return rule{right: run | record.MayCall}
	case *api.Call_Hear, *api.Call_Cancel, *api.Call_RetryTask, *api.Call_DropTask, *api.Call_ChangeTasks,
		*api.Call_Drop, *api.Call_Restore, *api.Call_Fork, *api.Call_OpenJob, *api.Call_SealJob, *api.Call_LimitJob, *api.Call_RemoveJob, *api.Call_Commit:
		return rule{right: run}

	case *api.Call_SetQueue:
		return rule{right: record.MayConfigure, queue: op.SetQueue.GetName()}
	case *api.Call_Enroll:
		return rule{right: record.MayJoin, needsKey: true}
	case *api.Call_DrainWorker, *api.Call_StopWorker, *api.Call_Secure, *api.Call_ConfirmBackup, *api.Call_Unpause:
		return rule{right: record.MayManage}
	case *api.Call_CreateToken, *api.Call_ListTokens, *api.Call_RemoveToken, *api.Call_HandOverToken, *api.Call_RenewToken,
		*api.Call_ReadAudit, *api.Call_RequireTokens, *api.Call_RotateAuthority:
		return rule{right: record.MayManage, needsKey: true}
	}
	return rule{}
}

// CheckMethod returns an error unless the caller may use a gRPC method.
func (g *Guard) CheckMethod(ctx context.Context, method string) error {
	caller, err := g.CallerOf(ctx)
	if err != nil {
		return err
	}
	methodRule, known := methodRules[method]
	onlyForNodes := methodRule.right == 0
	hasToken := !caller.isNode && caller.By != ""
	isAnonymous := caller == Caller{}
	switch {
	case !known, onlyForNodes && hasToken:
		return status.Error(codes.PermissionDenied, "only the nodes of the farm can use this method")
	case isAnonymous && methodRule.needsKey && !g.keys.Open():
		return ErrNoToken
	case !hasToken: // a node, or an anonymous caller that the farm still accepts
		return nil
	}
	err = errUndecided // stays if the node is stopping
	g.store.FSM.View(func(state *scheduler.State) {
		_, result := methodRule.check(state, caller.By)
		err = DeniedError(result)
	})
	return err
}

// Reader returns the token of a caller, and reports whether it has no right but to read.
func (g *Guard) Reader(ctx context.Context) (token string, onlyReads bool) {
	return g.ReaderAt(PeerOf(ctx))
}

// ReaderAt is Reader for a connection.
func (g *Guard) ReaderAt(p *gate.Peer) (token string, onlyReads bool) {
	caller, err := g.identify(p)
	if err != nil || caller.isNode || caller.By == "" {
		return caller.By, false
	}
	g.store.FSM.View(func(state *scheduler.State) {
		token, result := state.ValidToken(caller.By)
		// An expired or revoked token also counts as one that only reads.
		onlyReads = result.Code != record.OK || token.May(anyRight&^record.MayRead).Code != record.OK
	})
	return caller.By, onlyReads
}

// DeniedError returns the gRPC error for the result of a check, or nil if the check has passed.
func DeniedError(r record.Result) error {
	if r.Code == record.OK {
		return nil
	}
	return status.Error(codes.PermissionDenied, r.Detail)
}

// check applies the rule to the token with the given ID. It returns the token as limited if the
// token has patterns, so that the service must filter the answer.
func (r rule) check(state *scheduler.State, by string) (limited *record.Token, result record.Result) {
	token, result := state.ValidToken(by)
	if result.Code == record.OK {
		result = token.May(r.right)
	}
	switch {
	case result.Code != record.OK || token.Unrestricted():
		return nil, result
	case r.namespace != "":
		result = token.CoversNamespace(r.namespace)
	case r.right == record.MayConfigure: // to configure a queue needs more than to use it
		result = token.OwnsQueue(r.queue)
	case r.queue != "":
		result = token.CoversQueue(r.queue)
	case r.job != "":
		result = token.CoversJob(state.Job(r.job))
	case r.schedule != "":
		result = token.CoversSchedule(state.Schedule(r.schedule))
	case r.task != "":
		result = token.CoversTask(state.Task(r.task))
		// A worker's token may read a task whose result one of its handlers needs.
		if result.Code != record.OK && state.FeedsHandlerOf(token, r.task) {
			return nil, record.Result{Code: record.OK}
		}
	}
	return token, result
}

// CheckCall applies the rule of a call. It returns the token of the call if that has patterns.
func CheckCall(state *scheduler.State, call *api.Call) (limited *record.Token, refusal *api.Error) {
	callRule, stage := ruleOf(call), state.Trust().Stage
	switch {
	case callRule.right == 0: // ruleOf does not know the call
		return nil, warning.UnknownCall()
	case callRule.needsKey && stage < record.StageTokens:
		return nil, errs.API(api.Code_CONFLICT, `the farm is open, so it has no tokens and no audit log: secure it with "farm secure"`)
	case call.By == "" && callRule.needsKey:
		return nil, errs.API(api.Code_DENIED, "%s", errs.Reason(ErrNoToken))
	// The call has arrived before the farm was secured; its client may have a token by now.
	case call.By == "" && stage == record.StageSecured:
		return nil, errs.API(api.Code_UNAVAILABLE, "%s", errs.Reason(ErrNoToken))
	case call.By == "":
		return nil, nil
	}
	limited, result := callRule.check(state, call.By)
	if result.Code != record.OK {
		return nil, errs.API(api.Code_DENIED, "%s", ExplainTakenID(state, limited, call, result).Detail)
	}
	if OnlyCalls(limited) {
		return limited, checkCallOnlyWork(limited, call.GetSubmit().GetWork())
	}
	return limited, nil
}

// NamesQueue reports whether a call is about one queue.
func NamesQueue(call *api.Call) bool { return ruleOf(call).queue != "" }

// CheckWatch returns an error unless the token with the given ID may watch a task.
func CheckWatch(state *scheduler.State, by, taskID string) error {
	if by == "" {
		return nil
	}
	limited, result := rule{right: readsTask, task: taskID}.check(state, by)
	if limited != nil && state.Task(taskID) == nil { // a token with patterns must not watch a task that another token creates later
		return status.Errorf(codes.NotFound, "there is no task %s", taskID)
	}
	return DeniedError(result)
}

// ConfirmWatch is CheckWatch on the leader. It refuses only after a read barrier.
func (g *Guard) ConfirmWatch(ctx context.Context, by, taskID string) error {
	return g.store.Check(ctx, func() (err error) {
		g.store.FSM.View(func(state *scheduler.State) { err = CheckWatch(state, by, taskID) })
		return err
	})
}
