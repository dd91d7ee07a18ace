package main

// The files that keep large chunks.
const (
	chunkDirFile = "internal/chunk/chunkdir/chunkdir.go"
	sweepFile    = "replica/internal/copies/sweep.go"
)

// breakChunkFiles returns a mutation that a test of a package must find.
func breakChunkFiles(name, what, pkg, test string, e edit) mutation {
	return mutation{name: name, what: what, test: test, pkg: pkg, edits: []edit{e}}
}

// chunkFileMutations has a fault for each invariant of the chunks in files.
var chunkFileMutations = []mutation{
	breakChunkFiles("chunk-sync", "a chunk gets its name before its bytes are on disk", "./internal/chunk/chunkdir", "TestChunksSurviveEveryCrash",
		edit{chunkDirFile, "f.Sync(), f.Close())", "f.Close())"}),
	breakChunkFiles("chunk-name", "a chunk is acknowledged before its name is on disk", "./internal/chunk/chunkdir", "TestChunksSurviveEveryCrash",
		edit{chunkDirFile, "return durable.SyncFolder(d.path) // also", "return nil // also"}),
	breakChunkFiles("chunk-staged-sync", "a staged chunk gets its name before its bytes are on disk", "./internal/chunk/chunkdir", "TestChunksSurviveEveryCrash",
		edit{"internal/chunk/chunkdir/staged.go", "staged.Sync(), staged.Close()", "staged.Close()"}),
	breakChunkFiles("chunk-seal", "a staged or sealed file is read without a check", "./internal/chunk/chunkdir", "TestSealedFilesAreChecked",
		edit{chunkDirFile, "if !c.Intact() {", "if false {"}),
	breakChunkFiles("chunk-minority", "a chunk commits before a majority has it", "./replica", "TestChunkCommitsOnlyOnAMajority",
		edit{"replica/internal/copies/upload.go", "stored < majorityOf(voters);", "stored < 1;"}),
	breakChunkFiles("chunk-promise", "a node removes a file whose upload can still commit", "./replica", "TestFilesWaitForTheirCommit",
		edit{sweepFile, "max(p.earlier, p.tickets[h]) >= fence", "p.earlier >= fence"}),
	breakChunkFiles("chunk-restart", "a node forgets its promises when it restarts", "./replica", "TestFilesWaitForTheirCommit",
		edit{sweepFile, "p.earlier = applied", "p.earlier = 1"}),
	breakChunkFiles("chunk-fence", "a chunk commits after its files were removed", "./replica", "TestLateCommitIsRefused",
		edit{"scheduler/blob_chunkfiles.go", "case u.Ticket < c.number(fenceKey):", "case false:"}),
	breakChunkFiles("chunk-referenced", "a node removes a file to which an open backup still refers", "./replica", "TestBackupDuringARemoval",
		edit{"fsm/chunkfiles.go", "{ return t.has(key) }", "{ return false }"}),
	breakChunkFiles("chunk-voters", "the voters change although chunks then have too few copies", "./replica", "TestFullDiskHoldsNoChunks",
		edit{"replica/internal/copies/members.go", "if own.Lacking == 0 {", "if true {"}),
}
