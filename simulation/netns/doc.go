// Package netns simulates hosts with network namespaces. Each host has its own address on a bridge that only the hosts
// and this process use. Partitions drop packets silently, as a real network does.
//
// The package needs root, iproute2 and iptables; Probe reports what is missing. The names of a Network's kernel objects
// contain the PID of the owning process. When the Network is closed or its process dies, a watcher process removes
// these objects and kills the processes in the namespaces. The only other change to the machine is a rule that accepts
// the bridge's traffic if the FORWARD policy is DROP, as Docker sets it.
package netns
