"""Detects the uWSGI processes in which background threads are unsafe or useless."""

import sys


def is_master() -> bool:
    """Report whether uWSGI will fork its workers from this process.

    uWSGI forks without Python's fork hooks. If a second thread holds or waits for the interpreter lock then, the worker hangs forever.
    """
    uwsgi = sys.modules.get("uwsgi")
    return uwsgi is not None and hasattr(uwsgi, "worker_id") and not (uwsgi.worker_id() or uwsgi.mule_id())


def allows_sender_threads() -> bool:
    """Without --enable-threads, a worker keeps the interpreter lock between requests, so a sender thread would not run."""
    return not is_master() and bool(getattr(sys.modules.get("uwsgi"), "has_threads", True))


def skips_exit_handlers() -> bool:
    """With --gevent, a worker ends without running exit handlers, even in a graceful reload."""
    return "gevent" in getattr(sys.modules.get("uwsgi"), "opt", ())
