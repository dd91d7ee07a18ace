// Package sshd tests --ssh with real servers of OpenSSH. The nightly test gives each host
// namespaces of its own, and then breaks the tunnel, kills a host and kills the client.
package sshd
