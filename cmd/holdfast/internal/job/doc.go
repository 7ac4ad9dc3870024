// Package job runs a command whose processes must not outlive a deadline, or the program that started them.
//
// That program may be killed or suspended, so it cannot enforce this alone. It starts a second copy of its executable, the
// guard, in a separate process group. The guard starts the command in a third group, and kills the job when its connection to
// the program closes or the deadline passes. If the guard is killed instead, the program kills the job.
//
// On Linux, a job consists of all descendants of the command. The guard adopts orphans, so a process cannot leave the job by
// changing its group or session. On other systems, a job is the command's process group.
package job
