// Package sshd tests the flag --ssh with real OpenSSH servers. The nightly test isolates each host
// in Linux namespaces, and then breaks the tunnel, kills a host and kills the client.
package sshd
