// Package security decides who is on the other side of a connection, and what this caller may do.
//
// Type Keyring has the key and the certificates of the node, and recognises the other nodes. Type
// Guard recognises clients and workers, and checks their rights:
//
//   - admission.go decides on new connections to the API.
//   - authenticate.go finds the caller of a request.
//   - authorize.go has a rule for each gRPC method and each call.
//   - caller.go and takenid.go add rules for the role "call", and for IDs that are in use.
//   - workertoken.go decides which token limits a worker.
//   - bearer.go checks HTTP requests.
//   - enroll.go makes the key of a new node known to its farm.
//
// record.Trust has the keys of the nodes and the farm's certificate authority. A farm without them
// is open. A token with patterns (a limited token) applies only to the namespaces, queues and
// handlers whose names match. A variable named "by" holds the ID of the caller's token.
//
// The package never proposes a command, and never carries out a request.
package security
