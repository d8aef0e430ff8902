"""Builds the package for pip (PEP 517 and PEP 660).

A new virtual environment has no setuptools or no wheel package, and pip cannot download either on an offline host.
This backend needs neither.
"""

import base64
import hashlib
import io
import tarfile
import zipfile
from pathlib import Path

VERSION = "0.1.0"
NAME = f"xpd-{VERSION}"
METADATA = f"""Metadata-Version: 2.1
Name: xpd
Version: {VERSION}
Summary: The Python SDK of xpd, a self-hosted A/B testing service
License: Apache-2.0
Requires-Python: >=3.9
""".encode()
WHEEL = b"Wheel-Version: 1.0\nGenerator: xpd\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    return _write_wheel(wheel_directory, _read_files("xpd/*.py", "xpd/py.typed"))


def build_editable(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    return _write_wheel(wheel_directory, {"xpd.pth": bytes(Path.cwd())})


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    files = {"PKG-INFO": METADATA, **_read_files("xpd/*.py", "xpd/py.typed", "pyproject.toml", "build_backend.py")}
    with tarfile.open(Path(sdist_directory, f"{NAME}.tar.gz"), "w:gz") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(f"{NAME}/{name}")
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return f"{NAME}.tar.gz"


def _read_files(*patterns: str) -> dict[str, bytes]:
    return {path.as_posix(): path.read_bytes() for pattern in patterns for path in sorted(Path().glob(pattern))}


def _write_wheel(directory: str, files: dict[str, bytes]) -> str:
    files = {**files, f"{NAME}.dist-info/METADATA": METADATA, f"{NAME}.dist-info/WHEEL": WHEEL}
    wheel_name, record = f"{NAME}-py3-none-any.whl", ""
    with zipfile.ZipFile(Path(directory, wheel_name), "w") as wheel:
        for name, content in files.items():
            wheel.writestr(name, content)
            digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
            record += f"{name},sha256={digest},{len(content)}\n"
        wheel.writestr(f"{NAME}.dist-info/RECORD", f"{record}{NAME}.dist-info/RECORD,,\n")
    return wheel_name
