"""Whether other users of the machine may read a file. Wine keeps its files on Linux, so their modes decide there, too."""

import re
import stat
import subprocess
import tempfile
from pathlib import Path

from programs import IS_WINDOWS_HOST, expect

USERS_GROUP = "S-1-5-32-545"
# The names in SDDL of Everyone, Users, Authenticated Users, Interactive and Guests.
BROAD_GROUPS = {"WD", "BU", "AU", "IU", "BG"}


def icacls(*arguments):
    subprocess.run(["icacls", *arguments], check=True, stdout=subprocess.DEVNULL)


def share(folder):
    """Lets all users read the folder. On Windows, new files in it inherit that."""
    if IS_WINDOWS_HOST:
        icacls(folder, "/grant", f"*{USERS_GROUP}:(OI)(CI)RX")
    else:
        folder.chmod(0o755)

    expect(is_shared(folder), f"{folder} is still private")


def is_shared(path, is_under_wine=False):
    if not IS_WINDOWS_HOST:
        # Wine turns the entry for the administrators into the rights of the group.
        forbidden = stat.S_IRWXO if is_under_wine else stat.S_IRWXG | stat.S_IRWXO
        return bool(path.stat().st_mode & forbidden)

    # Unlike the output of icacls, the saved form does not depend on the system's language.
    with tempfile.TemporaryDirectory() as folder:
        saved = Path(folder, "acl")
        icacls(path, "/save", saved)
        allowed = re.findall(r"\(A;[^)]*;([^;)]+)\)", saved.read_text(encoding="utf-16-le"))
    return not BROAD_GROUPS.isdisjoint(allowed)
