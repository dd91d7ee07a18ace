// Package access knows who may use a farm. It keeps the keys of the nodes, the tokens with their
// roles and patterns, and the audit log.
//
// [Control] applies the commands that change them, such as [Control.Secure], [Control.CreateToken]
// and [Control.HandOver]. It also answers the questions that need more than one token.
// [Control.ValidToken] finds the token of a client, and [Control.TokenOfWork] the token whose
// rights an accepted task has. [TokenList.NeedsOf] keeps a task away from the workers whose token
// does not apply to it.
//
// The package has no tables of tasks, jobs or schedules. So State.Permits in package scheduler
// finds the objects that a command would touch, and asks the [record.Token] about each. After a
// change of the tokens, State.followTokens updates the workers and tasks that depend on them. The
// package checks no certificate or signature: a node has authenticated the client before its
// command enters the log.
//
// # Records
//
//	S                     the trust: the stage of security, the keys of nodes, the authority
//	T/<token>             a token
//	TH/<token>            the revoked tokens whose work this token has inherited
//	A                     the number of audit events in each class
//	A/<class><position>   an audit event
package access
