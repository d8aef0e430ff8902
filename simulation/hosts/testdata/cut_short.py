"""Ends a run as a lost connection would, after a task has written what a later one must load."""
import os
import sys

from ansible.plugins.callback import CallbackBase

ROLES = ("kernel", "firewall", "monitoring")
WRITERS = ("ansible.builtin.template", "ansible.builtin.copy")


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "cut_short"
    wrote = None

    def v2_runner_on_ok(self, result):
        task = result._task
        if result.is_changed() and task.action in WRITERS and task.get_name().startswith(ROLES):
            self.wrote = task.get_name()

    def v2_playbook_on_task_start(self, task, is_conditional=False):
        if self.wrote:
            print("ENDED AFTER " + self.wrote, file=sys.stderr, flush=True)
            os._exit(99)

    v2_playbook_on_handler_task_start = v2_playbook_on_task_start
