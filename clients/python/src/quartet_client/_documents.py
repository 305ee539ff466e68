"""JSON documents. The classes of redis-py encode and decode them, and a view runs their commands."""

from json import JSONDecoder, JSONEncoder
from typing import TYPE_CHECKING, Any

from redis.commands.json import JSON, AsyncJSON
from redis.commands.json.commands import JSONCommands

from ._pipeline import AsyncPipeline, Pipeline

if TYPE_CHECKING:
    from ._async_client import AsyncQuartet
    from ._client import Quartet


class DocumentPipeline(JSONCommands, Pipeline):  # type: ignore[misc]  # As in redis-py, `get` is JSON.GET.
    """A pipeline whose methods are the JSON commands."""


class AsyncDocumentPipeline(JSONCommands, AsyncPipeline):  # type: ignore[misc]
    """The same for asyncio."""


class Documents(JSON):
    def __init__(self, view: "Quartet", encoder: JSONEncoder, decoder: JSONDecoder) -> None:
        super().__init__(view.client, encoder=encoder, decoder=decoder)  # type: ignore[no-untyped-call]
        self._view, self.execute_command = view, view.execute_command

    def pipeline(self, transaction: bool = True, shard_hint: str | None = None) -> DocumentPipeline:
        pipeline: Any = DocumentPipeline(self._view._context, self.client, transaction)
        pipeline._encode = self._encode
        return pipeline  # type: ignore[no-any-return]


class AsyncDocuments(AsyncJSON):
    def __init__(self, view: "AsyncQuartet", encoder: JSONEncoder, decoder: JSONDecoder) -> None:
        super().__init__(view.client, encoder=encoder, decoder=decoder)  # type: ignore[no-untyped-call]
        self._view, self.execute_command = view, view.execute_command

    def pipeline(self, transaction: bool = True, shard_hint: str | None = None) -> AsyncDocumentPipeline:
        pipeline: Any = AsyncDocumentPipeline(self._view._context, self.client, transaction)
        pipeline._encode = self._encode
        return pipeline  # type: ignore[no-any-return]
