// Package record has the data of the scheduler: the commands in the log, the records of the state,
// their limits, and the encodings of both. Nodes use it to build commands and to read the state. It
// is not meant for users.
//
//   - A [Command] is one requested change, such as [Submit] or [Complete]. [DecodeCommand] reads it
//     from the log.
//   - A [Result] is the answer to a command, and an [Effect] is something that the leader must do
//     afterwards.
//   - [Task], [Job], [Namespace], [Worker], [Token], [Schedule] and [Deployment] are the main
//     records. They are stored in [Records], an ordered map. [TaskState] explains the life of a task.
//
// A method in this package is a rule that needs only its receiver and its arguments, such as the
// feature level or a [Moment]. It knows neither the state nor its components. Fields are exported
// for the layers of the scheduler. All other packages must only read a record that the state
// returns.
//
// Three conventions apply throughout. A parameter "level" is the feature level of the farm, and
// "the level X" in a comment is the constant since.X. A method that "checks" something returns a
// [Result] whose code is OK, or the refusal. Times and durations are nanoseconds, unless their
// names say otherwise.
//
// # Encodings
//
// Each release must read what earlier releases have stored. So a type byte, a tag or a format
// number never changes its meaning, and is never used again. A record begins with its format, and a
// command with its type. A new field of a command gets a tag in the command's extension, and a new
// option of a task gets a tag in [TaskOptions]. Both take no bytes while they are zero.
//
// The other optional fields have a prefix: a byte that announces the field, and that stands before
// the format of the record or the type of the command.
//
// A decoder returns a [VersionError] for data of a newer release, and wire.ErrCorrupt for damaged
// data. docs/develop/format.md lists the key and the fields of each record.
package record
