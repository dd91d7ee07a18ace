package main

// testedMutations contains faults that the test of one package must find.
var testedMutations = []mutation{
	{
		name: "first-start", what: "a crash during the first start leaves an unusable folder", test: "TestFirstStartSurvivesEveryCrash", pkg: "./replica",
		edits: []edit{{"replica/consensus/startup.go", "if index == 0 && last == 0 {", "if index == 0 && last == 0 && false {"}},
	},
	{
		name: "verify", what: "farm verify accepts a log that does not fit the state", test: "TestVerifyRefusesWhatStartRefuses", pkg: "./replica",
		edits: []edit{{"replica/consensus/check.go", "compareLog(g, state); err != nil", "compareLog(g, state); false"}},
	},
	{
		name: "moved", what: "nodes do not find each other at new addresses", test: "TestMovedMember", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/transport.go", "s.moved.resolve(address)", "new(moved).resolve(address)"}},
	},
	{
		name: "address-space", what: "the state reserves more address space than the process has", test: "TestReserveLimitedAddressSpace", pkg: "./fsm",
		edits: []edit{{"fsm/addressspace.go", "; bytes /= 2 {", "; bytes = 0 {"}},
	},
	{
		name: "full-disk", what: "a farm with full disks takes new work", test: "TestFullDisks", pkg: "./scheduler",
		edits: []edit{{"scheduler/full.go", "if s.full == \"\" || !row.addsData(s, c) {", "if true {"}},
	},
	{
		name: "recover", what: "a recovery ignores members that answer", test: "TestRecover$", pkg: "./replica",
		edits: []edit{{"replica/internal/membership/recover.go", "isGone(ctx, s, ask); err != nil", "isGone(ctx, s, ask); false"}},
	},
	{
		name: "copy", what: "an outdated copy of a data folder votes", test: "TestOutdatedCopyDoesNotVote", pkg: "./replica",
		edits: []edit{{"replica/internal/membership/starts.go", "\tif old {", "\tif old && false {"}},
	},
	{
		name: "promotion", what: "a promotion brings a removed node back", test: "TestPromotionNoticesRemoval", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/members.go", "configured, timeout)", "0, timeout)"}},
	},
	{
		name: "slow-follower", what: "a large message of raft has no additional time", test: "TestSlowFollower", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/deadline.go", "Allowance(c.current + c.previous)", "Allowance(0)"}},
	},
	{
		name: "slow-disk", what: "a large write to the log has no additional time", test: "TestSlowDisk", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/guard.go", "WriteAllowance(bytes)", "WriteAllowance(0 * bytes)"}},
	},
	{
		name: "slow-deletion", what: "new entries wait for the deletion of all old ones", test: "TestSlowDeletion", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/guard.go", "for to >= from+deleteStep {", "for false {"}},
	},
	{
		name: "long-log", what: "the log is not cut by bytes", test: "TestLogIsCutByBytes/wal", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/cut.go", "return r.log.cut(through)\n\t}\n\treturn nil", "return nil\n\t}\n\treturn nil"}},
	},
	{
		name: "snapshot-loop", what: "the leader cuts the entries that follow a snapshot on its way", test: "TestFollowerCatchesUpDuringLargeWrites/wal", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/outbound.go", "oldest = min(oldest, n.index)", "oldest = max(oldest, n.index)"}},
	},
	{
		name: "short-log", what: "a follower refuses messages that name entries which it has cut", test: "TestSnapshotMeetsAConflictingLog", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/inbound.go", "if req.PrevLogEntry > base {", "if true {"}},
	},
	{
		name: "old-snapshot", what: "a follower installs a snapshot that its log is ahead of", test: "TestLeaderIsBehindTheCutOfAFollower", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/inbound.go", "if snapshot.LastLogIndex > last {", "if last > 0 {"}},
	},
	{
		name: "busy-follower", what: "a follower answers no heartbeats during a snapshot", test: "TestBareMajorityOutlastsALongSnapshot", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/busy.go", "!in.answerHeartbeat(other)", "true || !in.answerHeartbeat(other)"}},
	},
	{
		name: "busy-term", what: "a busy follower accepts the heartbeats of a deposed leader", test: "TestBusyFollowerConfirmsOnlyItsTerm", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/busy.go", "req.Term != in.term()", "req.Term > in.term()"}},
	},
	{
		name: "hung-follower", what: "a follower that hangs answers heartbeats for ever", test: "TestBusyFollowerConfirmsOnlyItsTerm", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/busy.go", "if stuck(begun) ||", "if false && stuck(begun) ||"}},
	},
	{
		name: "given-up-snapshot", what: "a leader gives up its snapshots when it steps down", test: "TestLeaderFinishesItsSnapshotAfterSteppingDown", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/cut.go", "leader != \"\" && leader != r.config.ID", "leader != r.config.ID"}},
	},
	{
		name: "frozen-sender", what: "a follower waits for the snapshot of a frozen leader", test: "TestFollowerLeavesTheSnapshotOfAFrozenLeader", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/receiver.go", "if rpc.Reader != nil {", "if false {"}},
	},
	{
		name: "frozen-receiver", what: "a leader waits for hours for the receiver of a snapshot", test: "TestSnapshotEndsIfItsReceiverStandsStill", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/deadline.go", "if write.After(c.stuck) {", "if false {"}},
	},
	{
		name: "unknown-candidate", what: "a node does not vote for members that joined while it was away", test: "TestReturningNodeVotesForAMemberThatJoinedMeanwhile", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/inbound.go", "candidate.ID = []byte(servers[i].ID)", "_ = servers[i]"}},
	},
	{
		name: "pipeline", what: "a pipeline blocks after a refusal", test: "TestPipelineEndsAfterARefusal", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/pipeline.go", "x.req != nil {", "false {"}},
	},
	{
		name: "early-apply", what: "a leader applies an entry that its disk lacks", test: "TestLeaderWritesBesideFollowers", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/overlap.go", "if len(logs) > 0 && f.disk.waitFor(", "if false && f.disk.waitFor("}},
	},
	{
		name: "early-commit", what: "a leader announces the commit of an entry that its disk lacks", test: "TestLeaderWritesBesideFollowers", pkg: "./replica/consensus",
		edits: []edit{{"replica/consensus/overlap.go", "return min(index, w.first-1)", "return index"}},
	},
	{
		name: "slow-client", what: "a client leaves a node during a slow transfer", test: "TestSlowLinkCarriesVariable", pkg: "./replica",
		edits: []edit{{"tasks/internal/conn/transfer.go", "if receiving || sending {", "if sending && false {"}},
	},
	{
		name: "slow-worker", what: "a worker counts as lost while its large report arrives", test: "TestSlowLinkCarriesTask", pkg: "./replica",
		edits: []edit{{"replica/internal/dispatch/workerstream.go", "\tgo streams.WhileReceiving(ctx, x.extendLease)\n", ""}},
	},
	{
		name: "large-report", what: "an oversized report breaks the stream of its worker", test: "TestEveryFieldOfReports", pkg: "./replica",
		edits: []edit{{"replica/internal/dispatch/workerstream.go", "sender.Propose(d.life.Ctx, scheduler.WithToken(x.token, d.oversizedReport(c)), done)", "sender.Propose(d.life.Ctx, c, done)"}},
	},
	{
		name: "large-reply", what: "an oversized answer breaks the stream of its client", test: "TestLargeReplies", pkg: "./replica/internal/route",
		edits: []edit{{"replica/internal/route/stream.go", "if n <= maxReply {", "if true {"}},
	},
	{
		name: "repeated-hour", what: "an interval pauses in the hour that clocks show twice", test: "TestNext", pkg: "./internal/base/cron",
		edits: []edit{{"internal/base/cron/cron.go", "s.interval = unrestricted(fields[0]) || ", "s.interval = "}},
	},
	{
		name: "full-queue", what: "one full queue blocks the others", test: "TestFullQueueLeavesRoom", pkg: "./scheduler",
		edits: []edit{{"scheduler/task_submit.go", "return MaxLiveTotal", "return MaxLive"}},
	},
	{
		name: "all-keys", what: "one queue can use all keys", test: "TestKeysOfOneQueueLeaveRoom", pkg: "./scheduler",
		edits: []edit{{"scheduler/queue_keylimits.go", "return MaxKeysTotal", "return MaxKeys"}},
	},
	{
		name: "set-conflict", what: "concurrent sets in one namespace conflict", test: "TestConcurrentSetsOfNewVariables", pkg: "./replica",
		edits: []edit{{"replica/internal/service/setqueue.go", "if !busy && !open {", "if !busy {"}},
	},
	{
		name: "slow-sets", what: "each set reads all items of its namespace", test: "TestSetsShareTheirReads", pkg: "./replica",
		edits: []edit{{"replica/internal/service/change.go", "ns.Items > maxItemsForLoneSet", "false"}},
	},
	{
		name: "watches", what: "a client can open only 1,000 watches", test: "TestWatchesOfOneConnection", pkg: "./replica",
		edits: []edit{{"replica/config.go", "MaxWatchers + 1_000", "1_000"}},
	},
	{
		name: "foreign-join", what: "a node ignores that --join leads to another farm", test: "TestJoinLeadsToAnotherFarm", pkg: "./replica",
		edits: []edit{{"replica/internal/membership/rejoin.go", "if foreign != nil {", "if false {"}},
	},
	{
		name: "removed", what: "a removed node continues", test: "TestRemovedNodesStop", pkg: "./replica",
		edits: []edit{{"replica/internal/membership/rejoin.go", "errors.Is(err, ErrRemoved) || ", ""}},
	},
	{
		name: "advertised", what: "a node does not report that others cannot reach it", test: "TestWrongAdvertisedAddress", pkg: "./replica",
		edits: []edit{{"replica/internal/membership/members.go", ", n.checkAdvertised", ""}},
	},
	{
		name: "diverged", what: "a replica with another state continues", test: "TestOddReplicaExits", pkg: "./replica",
		edits: []edit{{"replica/internal/membership/divergence.go", "case 2*against > len(servers):", "case false:"}},
	},
	{
		name: "false-alarm", what: "the restart of a node causes errors in the log", test: "TestLogOfAFarm", pkg: "./replica",
		edits: []edit{{"replica/consensus/logging.go", "return slog.LevelWarn", "return slog.LevelError"}},
	},
	{
		name: "old-worker", what: "an unreadable input fails its task for good", test: "TestConformance/wrong_input", pkg: "./tasks/taskstest/conform",
		edits: []edit{{"tasks/input.go", "fmt.Errorf(\"%w: the input does not fit type %s: %w\", ErrInvalid, typeName[In](), err)", "DoNotRetry(fmt.Errorf(\"%w: the input does not fit type %s: %w\", ErrInvalid, typeName[In](), err))"}},
	},
	{
		name: "unique-gone", what: "a submission fails if the holder of its unique key is gone", test: "TestConformance/unique_key_without", pkg: "./tasks/taskstest/conform",
		edits: []edit{{"replica/apiconv/operation.go", "func ShowKeyHolder(id string) View {", "func ShowKeyHolder(id string) View {\n\tif id != \"\" {\n\t\treturn ShowTask(id)\n\t}"}},
	},
	{
		name: "flat-backoff", what: "a long backoff does not grow", test: "TestBackoffMax", pkg: "./internal/taskopts",
		edits: []edit{{"internal/taskopts/taskopts.go", "first<<defaultDoublings", "first"}},
	},
	{
		name: "no-deadline", what: "the context of a handler has no deadline", test: "TestConformance/context", pkg: "./tasks/taskstest/conform",
		edits: []edit{{"tasks/context.go", "return c.deadline, true", "return time.Time{}, false"}},
	},
	{
		name: "last-attempt", what: "a handler does not learn that its attempt is the last one", test: "TestConformance/(context|last_failure)", pkg: "./tasks/taskstest/conform",
		edits: []edit{{"tasks/attempt.go", "Last: a.Assign.Last, ", ""}},
	},
	{
		name: "earlier-logs", what: "farm drops the output of earlier attempts", test: "TestEarlierOutcomes", pkg: "./scheduler",
		edits: []edit{{"scheduler/task_earlier.go", "level < KeptOutcomes", "true"}},
	},
	{
		name: "unfair-keys", what: "keys do not take turns", test: "TestKeysTakeTurns", pkg: "./scheduler",
		edits: []edit{{"scheduler/task_life.go", "s.Level >= FairKeys &&", "false &&"}},
	},
	{
		name: "old-timers", what: "waiting messages and timers keep their code after a deployment", test: "TestSmallBank", pkg: "./examples/accounts", onNodes: true,
		edits: []edit{{"scheduler/deployment_calls.go", "\t\tt.Options.deployment = d\n", ""}},
	},
}
