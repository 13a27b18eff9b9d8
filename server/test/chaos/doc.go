// Package chaos breaks clusters of real server processes, with real files and sockets, and judges what
// their clients were told: package check replays the log that the nodes have on their disks, Porcupine
// judges plain locks without it, and a storage that checks fencing tokens counts what it lost. DESIGN.md
// tells how.
package chaos
