"""Forks and exits, each in a real process."""

import subprocess
import sys
import textwrap
from pathlib import Path

from .server import JSON, LONG_TIMEOUT, Reply, Server, TestCase

PRELUDE = """
import atexit, ctypes, multiprocessing, os, signal, sys, threading, xpd
client = xpd.Client(sys.argv[1], timeout=60)
xpd._session.FLUSH_TIMEOUT = 60
"""


class ProcessTest(TestCase):
    def run_program(self, url: str, code: str) -> str:
        command = [sys.executable, "-B", "-c", PRELUDE + textwrap.dedent(code), url]
        result = subprocess.run(command, cwd=Path(__file__).parent.parent, capture_output=True, text=True, timeout=LONG_TIMEOUT)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertNotIn("Traceback", result.stderr)
        return result.stderr

    def list_senders(self, server: Server) -> list[str]:
        return sorted(event["unit"]["id"] for event in server.events)

    def test_exit_flushes_also_events_from_atexit_handlers(self) -> None:
        server = self.serve()
        self.run_program(server.url, 'atexit.register(client.track, "late", "visit")')
        self.run_program(server.url, 'client.track("ann", "visit")')
        self.assertEqual(self.list_senders(server), ["ann", "late"])

    def test_exit_during_an_outage_reports_the_loss(self) -> None:
        log = self.run_program(self.serve(self.hang).url, 'xpd._session.FLUSH_TIMEOUT = 0.1; client.track("ann", "visit")')
        self.assertIn("this client lost 1 event(s)", log)

    def test_signal_handler_can_close_while_the_client_is_in_use(self) -> None:
        server = self.serve()
        self.run_program(server.url, """
            signal.signal(signal.SIGTERM, lambda *_: os._exit(0 if client.close(60) else 1))
            client.track("ann", "visit")
            with client._get_session().events._has_work:
                signal.raise_signal(signal.SIGTERM)
        """)
        self.assertEqual(self.list_senders(server), ["ann"])

    def test_sender_threads_import_nothing(self) -> None:
        # A fork during an import in another thread leaves that module's lock held in the child.
        self.run_program(self.serve().url, """
            loaded = set(sys.modules)
            client.track("ann", "visit")
            assert client.flush(60)
            assert set(sys.modules) == loaded, set(sys.modules) - loaded
        """)

    def test_child_has_its_own_queue_locks_and_connections(self) -> None:
        for fork in ("os.fork()", "ctypes.PyDLL(None).fork()"):  # The second skips Python's fork hooks, as uWSGI does.
            server = self.serve()
            self.run_program(server.url, f"""
                assert client.treatment("parent", "button").key == "green"
                session = client._get_session()
                session._lock = session.events._has_work = threading.Condition(threading.Lock())
                with session._lock:  # The child inherits a held lock and an unsent event.
                    session.events._entries[-1] = xpd._queue._Entry(-1, b'{{"unit": {{"id": "inherited"}}}}', None)
                    if {fork} == 0:
                        ok = client.treatment("child", "button").key == "green" and client.track("child", "visit") and client.flush(60)
                        os._exit(0 if ok and client.stats() == (0, 1, 0) else 1)
                    assert os.wait()[1] == 0
                assert client.treatment("parent", "button").key == "green"
                os._exit(0)
            """)
            self.assertEqual((self.list_senders(server), server.connections), (["child"], 2))

    def test_child_does_not_resend_the_parents_events_at_exit(self) -> None:
        def hold_parent(path: str, body: JSON) -> Reply:
            if path == "/v1/aliases":
                self.released.set()
            elif body["events"][0]["unit"]["id"] == "parent":
                self.released.wait()
            return None

        server = self.serve(hold_parent)
        log = self.run_program(server.url, """
            client.track("parent", "visit")
            if os.fork() == 0:
                client.track("child", "visit")
                sys.exit()
            assert os.wait()[1] == 0
            client.alias("child", "exited", timeout=60)
        """)
        self.assertEqual(self.list_senders(server), ["child", "parent"])
        self.assertNotIn("lost", log)

    def test_multiprocessing_child_flushes_at_exit(self) -> None:
        server = self.serve()
        self.run_program(server.url, """
            client.treatment("parent", "button")
            for i in range(3):
                child = multiprocessing.get_context("fork").Process(target=client.track, args=(i, "visit"))
                child.start()
                child.join()
        """)
        self.assertEqual(self.list_senders(server), ["0", "1", "2"])
        self.assertEqual(len({event["id"] for event in server.events}), 3)
