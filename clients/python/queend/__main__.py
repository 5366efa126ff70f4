"""Runs workers until SIGTERM or SIGINT, which lets the running jobs finish. A second signal hands them back."""

import argparse
import math
import sys

from . import _process, _supervisor


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m queend", description=__doc__, allow_abbrev=False)
    parser.add_argument("command", choices=["worker"])
    parser.add_argument(
        "targets", nargs="+", metavar="MODULE:NAME", help="a variable that holds a worker, or a queue with tasks"
    )
    parser.add_argument(
        "--processes", type=int, metavar="N", help="run them in N processes, and replace one that dies or hangs"
    )
    parser.add_argument(
        "--grace",
        type=float,
        default=math.inf,
        metavar="SECONDS",
        help="hand back the jobs that still run this long after the signal (default: wait for them)",
    )
    arguments = parser.parse_intermixed_args()
    if arguments.processes is not None and arguments.processes < 1:
        parser.error("--processes must be at least 1")
    if not arguments.grace >= 0:
        parser.error("--grace must be at least 0")
    if arguments.processes:
        sys.exit(_supervisor.Supervisor(arguments.targets, arguments.processes, arguments.grace).run())
    process = _process.Process(arguments.targets)
    graces = [arguments.grace]
    process.run(on_signal=lambda: process.stop(graces.pop() if graces else 0))


if __name__ == "__main__":
    main()
