"""Fixtures."""

from contextlib import closing

import pytest
from support import Cluster


@pytest.fixture
def cluster(tmp_path):
    """A cluster of this test, without nodes so far."""
    with closing(Cluster(tmp_path)) as made:
        yield made


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """A node for all tests of a file, and its client."""
    with closing(Cluster(tmp_path_factory.mktemp("node"))) as made, made.start() as client:
        made.nodes[0].client = client
        yield made.nodes[0]


@pytest.fixture
def db(node):
    """The client of that node, whose table 0 is empty."""
    node.client.delete(all_symbols=True)
    return node.client
