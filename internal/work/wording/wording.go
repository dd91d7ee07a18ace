// Package wording is the one place that reads the wording of farm's own errors. All other code decides by
// codes, fields and types, so that a message can be reworded. tools/lint enforces this.
//
// Two kinds of text have no such data, and so their wording is a format that must stay:
//
//   - the causes and problems that the scheduler stores, which are a part of the state's hash (stored.go);
//   - the messages of failures, which workers of all releases have stored with their tasks (failures.go).
//
// usedid.go has the words for a conflict of IDs, with which it also completes stored advice.
// refusals.go has the refusals that have an api.Reason.
//
// A new distinction never belongs here. It gets an api.Reason, a field or an error type.
package wording
