"""Cinder's volume driver: each volume is a sparse file, which the hook of Nova attaches."""

import os
from pathlib import Path
from typing import Any

from cinder.tests.fake_driver import FakeLoggingVolumeDriver


def file_of(volume: Any) -> Path:
    return Path(os.environ["LAB_STATE"], "cinder", f"{volume.id}.disk")


class LabVolumeDriver(FakeLoggingVolumeDriver):
    def create_volume(self, volume: Any) -> None:
        file_of(volume).touch()
        self.extend_volume(volume, volume.size)

    def extend_volume(self, volume: Any, new_size: int) -> None:
        os.truncate(file_of(volume), new_size << 30)

    def delete_volume(self, volume: Any) -> None:
        file_of(volume).unlink(missing_ok=True)

    def clone_image(
        self, context: Any, volume: Any, image_location: Any, image_meta: dict[str, Any], image_service: Any
    ) -> tuple[None, bool]:
        with file_of(volume).open("wb") as disk:
            disk.writelines(image_service.download(context, image_meta["id"]))
        self.extend_volume(volume, volume.size)
        return None, True
