package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Command is one requested change of the state. Each implementation is a pointer type. A log
// entry contains one or more commands.
type Command interface {
	// AppendTo appends the type byte and the fields of the command.
	AppendTo(b []byte) []byte
}

// Type bytes of commands in the log. The numbers that are missing here stay unused.
// Tests use the exported ones to build damaged commands.
//
// Many type bytes are prefixes. The fields of a prefix are followed by the type byte and the fields
// of the command to which they belong. So one command can have several prefixes, each for an
// optional field. A Complete has its prefixes in the order in which Complete.appendPrefixes writes
// them.
const (
	cmdSubmit          = 1
	cmdCancel          = 2
	CmdComplete        = 3
	cmdReturn          = 4
	cmdWorkerUp        = 5
	cmdOpenJob         = 7
	cmdSealJob         = 8
	cmdCancelJob       = 9
	cmdTick            = 10
	cmdDrainWorker     = 11
	cmdWorkerLost      = 13
	cmdUpload          = 14
	cmdCompleteChunked = 15 // Complete with items in chunks
	cmdSubmitOptions   = 16 // Submit with options
	cmdWorkerUpLabels  = 17 // WorkerUp with labels or handlers
	cmdSetQueue        = 20
	cmdRetry           = 25
	cmdRemoveTask      = 26
	CmdPutSchedule     = 27
	cmdChangeSchedule  = 28
	cmdFireSchedule    = 29
	cmdCompleteSnoozed = 30 // Complete with the status Snoozed
	cmdWorkerSlots     = 31

	CmdCompleteSubmits  = 35 // Complete with submitted tasks
	CmdCounted          = 37 // number of inputs, then the Submit, Complete or SealJob to which it belongs
	CmdReplace          = 38
	cmdFoundCluster     = 39
	cmdRaiseLevel       = 40 // the first command that release 0.1 does not know
	cmdOpenOrdered      = 41 // OpenJob for an ordered job
	cmdSetShift         = 42
	cmdLargeResult      = 43 // manifest, then the Complete to which it belongs
	cmdSetFull          = 46
	cmdNodeStarted      = 47
	CmdAs               = 48 // ID of a token, then the command that it has requested
	cmdCreateToken      = 49
	cmdRemoveToken      = 50
	cmdSecure           = 51
	cmdRotate           = 52
	cmdEnroll           = 53
	cmdChangeMember     = 54
	cmdAccessed         = 55 // Access, then the Complete to which it belongs
	cmdConfirmBackup    = 66
	cmdParts            = 67 // parts, then the Complete to which they belong
	cmdConditioned      = 68 // Condition, then the Complete to which it belongs
	cmdWorkerSilent     = 73
	cmdWorkerHeard      = 74
	cmdSaveCheckpoint   = 75
	cmdWorkerOffers     = 76
	cmdOffering         = 77 // Offer, then the WorkerUp to which it belongs
	CmdUsed             = 78 // AttemptUsage, then the Complete to which it belongs
	cmdResized          = 79 // CPUs and memory, then the Replace to which they belong
	cmdJobWork          = 80 // kind and attachments, then the OpenJob to which they belong
	cmdOutputFiles      = 81 // manifest, then the Complete to which it belongs
	cmdCreateTokenAllow = 82 // CreateToken with Grant.Allow
	cmdHeldAttempts     = 83 // attempts, then the WorkerUp to which they belong
	cmdOrderWorker      = 84
	cmdLimitJob         = 85
	cmdRenewToken       = 86
	cmdLimitFailures    = 87
	cmdFailedInputs     = 88 // indexes, then the Complete to which they belong
	cmdDiscardedFiles   = 89 // DiscardedFiles, then the Complete to which it belongs
	cmdContinued        = 90 // timeout and checkpoints, then the Replace to which they belong
	cmdRemoveJob        = 91
	cmdSaveWithFiles    = 96 // SaveCheckpoint with Files
	cmdPurgeTask        = 108
	cmdHandOverToken    = 121
	cmdGuarded          = 126 // variables of the fold, then the OpenJob to which they belong
	cmdKeepReceipt      = 128
	cmdNamedFiles       = 130 // hash, then the Complete to which it belongs
	cmdAttendJob        = 134
	cmdRaiseRetries     = 138
	cmdSpeculateJob     = 142
	cmdSpeculate        = 143
	cmdWorkerHost       = 144
	cmdUploadFile       = 146 // Upload with FileBytes
	cmdFenceUploads     = 147
	cmdUntil            = 167 // time, then the Complete to which it belongs
	cmdEndUploads       = 168
	cmdOnHost           = 169 // host, then the WorkerUp to which it belongs
	cmdDrops            = 170 // Write.Drop of each write, at the end of an Access
	cmdSetMemory        = 171

	cmdBindings = 187 // timers and replies, then the Complete to which they belong

	cmdDeploy           = 172
	cmdRemoveDeployment = 173
	cmdRemoving         = 174 // no fields; the Complete that follows has Removes set
	cmdRetrySelected    = 175 // Retry with Selected
	cmdDetach           = 176
	cmdDeployService    = 179 // Deploy with the fields of the level Services
	cmdFollowing        = 188 // ID of an earlier task, then the Submit to which it belongs
	cmdExtended         = 192 // tagged fields, then the command to which they belong
	cmdHear             = 193
	cmdOpenStep         = 200
	cmdChangeStep       = 201
	cmdEndPause         = 210
	cmdReceiveFiles     = 220
	cmdFreeFiles        = 221
	cmdAdvanceFastPath  = 230
	cmdStoreLoops       = 235
	cmdAdoptWork        = 245
	CmdNewest           = cmdAdoptWork // the highest type byte
)

// DecodeCommand reads one command. Its byte slices refer to the input of r. Errors:
// wire.ErrCorrupt, or *VersionError for an unknown type.
func DecodeCommand(r *wire.Reader) (Command, error) {
	return decodeExtensible(r, r.Byte())
}

// DecodeCommandOfType reads a command without an extension, after its type byte. It handles the
// prefixes and the commands whose readers can fail, and leaves all others to readSimpleCommand.
func DecodeCommandOfType(r *wire.Reader, cmdType byte) (Command, error) {
	var c Command
	var err error
	switch cmdType {
	case cmdSubmit, cmdSubmitOptions:
		c, err = readSubmit(cmdType, r)
	case CmdComplete, cmdCompleteChunked, cmdCompleteSnoozed, CmdCompleteSubmits,
		// readComplete also reads these prefixes.
		CmdUsed, cmdOutputFiles, cmdFailedInputs, cmdDiscardedFiles, cmdNamedFiles, cmdUntil, cmdRemoving, cmdBindings:
		c, err = readComplete(cmdType, r)
	case cmdReturn:
		c = &Return{Worker: r.String(), Incarnation: r.Uint(), LacksNamespace: r.Bool(), Attempts: readAttempts(r)}
	case cmdWorkerUp, cmdWorkerUpLabels:
		c = readWorkerUp(cmdType, r)
	case CmdPutSchedule, cmdChangeSchedule, cmdFireSchedule:
		c, err = readScheduleCommand(cmdType, r)
	case CmdCounted:
		return decodeCounted(r)
	case cmdExtended: // an extension comes only before all other prefixes
		return nil, wire.ErrCorrupt
	case cmdFollowing:
		return decodeFollowing(r)
	case cmdParts:
		return decodeParts(r)
	case cmdResized:
		return decodeResized(r)
	case cmdContinued:
		return decodeContinued(r)
	case cmdGuarded:
		return decodeGuarded(r)
	case cmdJobWork:
		return decodeJobWork(r)
	case cmdOffering:
		return decodeOffering(r)
	case cmdOnHost:
		return decodeOnHost(r)
	case cmdHeldAttempts:
		return decodeHeld(r)
	case cmdLargeResult:
		return decodeLargeResult(r)
	case cmdAccessed:
		return decodeAccessed(r)
	case cmdConditioned:
		return decodeConditioned(r)
	case CmdAs:
		return readAs(r)
	case cmdOpenStep:
		return readOpenStep(r)
	case cmdRaiseLevel:
		return readRaiseLevel(r)
	default:
		c = readSimpleCommand(cmdType, r)
		if c == nil && r.Err() == nil { // no reader knows the type
			return nil, &VersionError{What: "command type", Got: cmdType, Want: CmdNewest}
		}
	}
	if err == nil {
		err = r.Err()
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// readSimpleCommand reads a command that has no prefix, and whose only errors are those of r. It is
// the first of a chain of readers, each of which passes the types that it does not know to the
// next. The result is nil if none knows the type.
func readSimpleCommand(cmdType byte, r *wire.Reader) Command {
	switch cmdType {
	case cmdHear:
		return &Hear{ID: r.String(), Order: r.Uint()}
	case cmdDetach:
		return &Detach{ID: r.String()}
	case cmdReceiveFiles:
		return &ReceiveFiles{Loop: r.String(), LoopHistory: r.String(), NextBundle: r.Uint()}
	case cmdFreeFiles:
		return &FreeFiles{Bytes: r.Uint()}
	case cmdAdoptWork:
		return &AdoptWork{}
	case cmdStoreLoops:
		return &StoreLoops{Loops: ReadStrings(r)}
	case cmdAdvanceFastPath:
		return readAdvanceFastPath(r)
	case cmdChangeStep:
		return &ChangeStep{ID: r.String(), Change: StepChange(r.Byte())}
	case cmdCancel:
		return &Cancel{ID: r.String()}
	case CmdReplace:
		return readReplace(r)
	case cmdSpeculate:
		return &Speculate{}
	case cmdKeepReceipt:
		return &KeepReceipt{Key: r.String(), Note: r.String()}
	case cmdTick:
		return &Tick{}
	case cmdUpload:
		return &Upload{Owner: r.String(), Hash: chunk.Hash(r.Fixed(chunk.HashBytes)), Bytes: r.Bytes()}
	case cmdUploadFile:
		return readUploadFile(r)
	case cmdEndUploads:
		return &EndUploads{}
	case cmdFenceUploads:
		return &FenceUploads{Below: r.Uint()}
	case cmdFoundCluster:
		return &FoundCluster{Cluster: r.String()}
	case cmdSetQueue:
		return readSetQueue(r)
	case cmdRetry, cmdRetrySelected:
		return &Retry{ID: r.String(), Request: r.String(), Selected: cmdType == cmdRetrySelected}
	case cmdRemoveTask:
		return &RemoveTask{ID: r.String()}
	case cmdPurgeTask:
		return &PurgeTask{ID: r.String()}
	case cmdSetShift:
		return &SetShift{Shift: r.Int()}
	case cmdSetFull:
		return &SetFull{Reason: r.String()}
	case cmdSetMemory:
		return &SetMemory{Bytes: r.Uint(), Node: r.String()}
	case cmdConfirmBackup:
		return &ConfirmBackup{Taken: r.Int()}
	case cmdEndPause:
		return &EndPause{}
	case cmdNodeStarted:
		return readNodeStarted(r)
	case cmdSaveCheckpoint, cmdSaveWithFiles:
		return readSaveCheckpoint(r, cmdType)
	}
	return readWorkerCommand(cmdType, r)
}

// readWorkerCommand continues readSimpleCommand with the commands that concern a worker.
func readWorkerCommand(cmdType byte, r *wire.Reader) Command {
	switch cmdType {
	case cmdWorkerSlots:
		return &WorkerSlots{Worker: r.String(), Incarnation: r.Uint(), Slots: uint32(r.Uint())}
	case cmdWorkerLost:
		return readWorkerLost(r)
	case cmdWorkerSilent:
		return &WorkerSilent{WorkerLost: *readWorkerLost(r), Awaited: readAwaited(r)}
	case cmdWorkerHeard:
		return &WorkerHeard{Worker: r.String(), Incarnation: r.Uint(), Patience: r.Int(), Resent: readAttempts(r)}
	case cmdWorkerOffers:
		return &WorkerOffers{Worker: r.String(), Incarnation: r.Uint(), Offer: readOffer(r)}
	case cmdDrainWorker:
		return &DrainWorker{Worker: r.String(), Drain: r.Bool()}
	case cmdOrderWorker:
		return &OrderWorker{Worker: r.String(), Order: WorkerOrder(r.Byte())}
	case cmdWorkerHost:
		return &WorkerHost{Worker: r.String(), Incarnation: r.Uint(), Host: r.Uint()}
	}
	return readJobCommand(cmdType, r)
}

// readJobCommand continues readSimpleCommand with the commands that concern a job.
func readJobCommand(cmdType byte, r *wire.Reader) Command {
	switch cmdType {
	case cmdOpenJob, cmdOpenOrdered:
		return &OpenJob{ID: r.String(), Body: r.Bytes(), Fold: r.String(), Ordered: cmdType == cmdOpenOrdered}
	case cmdSealJob:
		return &SealJob{ID: r.String(), Total: r.Uint()}
	case cmdCancelJob:
		return &CancelJob{ID: r.String()}
	case cmdLimitJob:
		return &LimitJob{ID: r.String(), Concurrency: uint32(r.Uint())}
	case cmdAttendJob:
		return &AttendJob{ID: r.String(), Attendance: Attendance(r.Byte())}
	case cmdRaiseRetries:
		return &RaiseRetries{ID: r.String(), Retries: uint32(r.Uint())}
	case cmdLimitFailures:
		return &LimitFailures{ID: r.String(), StopAfter: uint32(r.Uint())}
	case cmdSpeculateJob:
		return &SpeculateJob{ID: r.String(), Mode: SpeculationMode(r.Byte())}
	case cmdRemoveJob:
		return &RemoveJob{ID: r.String()}
	}
	return readDeploymentCommand(cmdType, r)
}

// appendCount appends a number of inputs before the command to which it belongs.
func appendCount(b []byte, inputs uint64) []byte {
	if inputs == 0 {
		return b
	}
	return wire.AppendUint(append(b, CmdCounted), inputs)
}

// decodeCounted decodes a number of inputs and the command to which it belongs.
func decodeCounted(r *wire.Reader) (Command, error) {
	inputs, cmdType := r.Uint(), r.Byte()
	// appendCount writes no count of 0, and only one count. The other prefixes here come before
	// CmdCounted in an encoded command, and never after it.
	if inputs == 0 || cmdType == CmdCounted || cmdType == cmdParts || cmdType == cmdConditioned || cmdType == cmdFollowing {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, cmdType)
	if err != nil {
		return nil, err
	}
	switch c := c.(type) {
	case *Submit:
		c.Inputs = inputs
	case *Complete:
		c.InputsDone = inputs
	case *SealJob:
		c.Inputs = inputs
	default:
		return nil, wire.ErrCorrupt
	}
	return c, nil
}
