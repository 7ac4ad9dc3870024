package main

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/jepsen/backups"
	"holdfast/jepsen/process"
	"holdfast/jepsen/restore"
	"holdfast/jepsen/stops"
)

// serviceStall is longer than members wait for a service on which nothing moves.
const serviceStall = 35 * time.Second

// dataCommands returns the commands about data that must not get lost.
func dataCommands() []*cli.Command {
	return []*cli.Command{
		experiment.Experiment{
			Name:  "stops",
			Usage: "stop members under load and check that every applied write gets a response",
			Description: `Starts a cluster and, for each member in turn, sends writes to the member, stops it with
SIGTERM, and restarts it. Fails if a write was applied but its client received no response.`,
			Flags: []cli.Flag{
				program.Int("members", 3, 1, process.MaxMembers, "`NUMBER` of members, which are stopped one at a time"),
				program.Int("writers", 64, 1, maxCount, "`NUMBER` of clients that write to the member being stopped"),
				program.Int("stops", 40, 1, maxCount, "`NUMBER` of stops"),
			},
			Do: func(ctx context.Context, r *experiment.Run) error {
				rep, err := stops.Run(ctx, stops.Config{
					Program: r.Program, Dir: r.Dir, Members: r.Int("members"), Writers: r.Int("writers"), Stops: r.Int("stops"), Progress: r.Progress,
				})
				if err != nil {
					return err
				}
				fmt.Fprintf(r.Out, "%d stops with %d writers; the slowest stop took %v\n", rep.Stops, r.Int("writers"), rep.Slowest.Round(time.Millisecond))
				fmt.Fprintf(r.Out, "%d writes got a response, %d got no response and were not applied, %d were applied without a response\n", rep.Answered, rep.Lost, len(rep.Wrong))
				return rep.Err()
			},
		}.Command(),
		experiment.Experiment{
			Name:  "restore",
			Usage: "save and restore snapshots under load, with leader failures and corrupted archives",
			Description: `Saves a snapshot of a three-member cluster while killing its leader, and restores it into a
new cluster. Then restores it repeatedly into the running cluster, with 8 writers and 100
watchers, killing the leader at a later point each time. Finally, tries to restore corrupted
archives. Fails if a reader sees a mix of two states, a watcher is not notified, the members
diverge, or a corrupted archive changes any data.`,
			Flags: []cli.Flag{
				program.Int("keys", 20_000, 1, maxCount, "`NUMBER` of keys, each with a 1 KB value"),
				program.Int("kills", 10, 0, maxCount, "`NUMBER` of restores during which the leader is killed"),
				program.Int("altered", 1000, 0, maxCount, "`NUMBER` of corrupted archives"),
			},
			Do: func(ctx context.Context, r *experiment.Run) error {
				rep, err := restore.Run(ctx, restore.Config{
					Program: r.Program, Dir: r.Dir, Keys: r.Int("keys"), Kills: r.Int("kills"), Altered: r.Int("altered"), Progress: r.Progress,
				})
				if err != nil {
					return err
				}
				fmt.Fprintf(r.Out, "%d restores during %d writes and %d listings; watchers were told to resync %d times; %d of %d corrupted archives rejected; %d findings\n",
					rep.Restores, rep.Writes, rep.Reads, rep.Told, rep.Refused, r.Int("altered"), len(rep.Wrong))
				return rep.Err()
			},
		}.Command(),
		experiment.Experiment{
			Name:  "backups",
			Usage: "back up and restore tables in a directory and in S3, with member failures and full disks",
			Description: `Fills a three-member cluster and backs up all tables to a directory and to an S3 service that
returns status 500, stalls, and drops connections. Restores from both locations in every
mode. Then kills members during backups, kills leaders during restores, and fills disks.
Prints the time and memory used by each step. Fails if a reader sees a mix of two states of
a table, a restored node differs from the original, or an interrupted backup leaves a file.`,
			Flags: []cli.Flag{program.Int("keys", 1_000_000, backups.MinKeys, 10*maxCount, "`NUMBER` of keys, spread over 20 tables")},
			Do: func(ctx context.Context, r *experiment.Run) error {
				rep, err := backups.Run(ctx, backups.Config{Program: r.Program, Dir: r.Dir, Keys: r.Int("keys"), Stall: serviceStall, Out: r.Out})
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(r.Out, "%d backups, %d restores, %d kills; all %d concurrent reads saw consistent tables\n", rep.Backups, rep.Restores, rep.Kills, rep.Reads)
				return err
			},
		}.Command(),
	}
}
