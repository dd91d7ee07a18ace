package apiconv

import (
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A message is a task that one namespace sends to another. ListMessages tells a client whether the
// messages that its work has caused are still due, and which ones have failed.

// Limits of ListMessages.
const (
	maxFailedMessages = 100     // failed messages in an answer
	maxFileMessages   = 200     // messages with files in an answer
	maxMessageError   = 4 << 10 // bytes of the text of each error
)

// listMessages returns a view of the messages that are due or have failed, for the token with the
// given ID.
func listMessages(q *api.ListMessages, by string) View {
	return func(s *scheduler.State) *api.Reply {
		if len(q.GetOrigins())+len(q.GetNamespaces()) > MaxListed {
			return Failure(api.Code_LIMIT, "one request can ask for the messages of %d tasks or namespaces", MaxListed)
		}
		token, list := s.Token(by), &api.MessageList{}
		for _, id := range q.GetOrigins() {
			if token != nil && !token.Unrestricted() && token.CoversTask(s.Task(id)).Code != record.OK {
				return Failure(api.Code_DENIED, "token %s does not apply to task %s", by, id)
			}
			live, failed, expired := s.MessagesFrom(id, maxFailedMessages-len(list.Failed))
			list.Due += uint64(live)
			addFailedMessages(list, failed, token)
			// The farm has failed messages of this task that it no longer keeps.
			if expired && len(list.Failed) < maxFailedMessages {
				list.Failed = append(list.Failed, namelessFailure("the farm no longer keeps this failed message of task "+id))
			}
		}
		if list.Due > 0 {
			list.Blocked = uint64(s.MessageQueries().Blocked(q.GetOrigins()))
		}
		addMessagesWithFiles(list, q, s.MessageQueries(), token)
		for _, name := range q.GetNamespaces() {
			if s.PermitsNamespace(by, name).Code != record.OK {
				continue
			}
			// Readers see no effect of the unfinished tasks of this namespace.
			if hidesTasks := addSteps(list, s, name); hidesTasks {
				continue
			}
			due, failed := s.MessagesTo(name, min(1, maxFailedMessages-len(list.Failed)))
			if due {
				list.Due++
			}
			addFailedMessages(list, failed, token)
		}
		return &api.Reply{Result: &api.Reply_Messages{Messages: list}}
	}
}

// addMessagesWithFiles adds the messages with files for which a request asks, as far as the token
// sees them.
func addMessagesWithFiles(list *api.MessageList, q *api.ListMessages, queries scheduler.MessageQueries, token *record.Token) {
	var found []*record.Task
	var next string
	switch {
	case q.GetFilesOfStep() != "":
		found, next = queries.FilesOfStep(q.FilesOfStep, string(q.FilesFrom), maxFileMessages)
	case q.GetFilesOfPart() != "":
		found, next = queries.FilesOfPart(q.FilesOfPart, string(q.FilesFrom), maxFileMessages)
	}
	for _, t := range found {
		if token != nil && !token.Sees(t.Scope()) {
			continue
		}
		v := &api.Task{Id: t.ID, Namespace: t.Namespace, State: t.State.String(), Discarded: Task(t).Discarded}
		if files := t.OutputFiles(); files != nil {
			v.Files = &api.Manifest{Size: files.Size}
		}
		list.WithFiles = append(list.WithFiles, v)
	}
	// The cursor names a namespace, which a token that sees no task must not learn.
	if len(list.WithFiles) > 0 {
		list.NextFiles = []byte(next)
	}
}

// addFailedMessages adds what a token may know about failed messages. The token is nil in an open
// farm.
func addFailedMessages(list *api.MessageList, failed []*record.Task, token *record.Token) {
	for _, t := range failed {
		if token != nil && !token.Sees(t.Scope()) { // a deployed method sends with the rights of its deployment
			list.Failed = append(list.Failed, namelessFailure("the token does not apply to this failed message"))
			continue
		}
		v := &api.Task{Id: t.ID, Namespace: t.Namespace, State: t.State.String()}
		if e := Task(t).Error; e != nil {
			v.Error = &api.TaskError{Kind: e.Kind, Message: text.Clip(text.Message(e), maxMessageError)}
		}
		list.Failed = append(list.Failed, v)
	}
}

func namelessFailure(reason string) *api.Task {
	return &api.Task{State: record.Failed.String(), Error: &api.TaskError{Kind: "error", Message: reason}}
}
