"""ConfigMaps. tests/contract compares more of their rules with a real server."""

from embedded.api import ResourceClient, refusal


def test_a_config_map_can_be_changed_until_it_is_immutable(api):
    config_maps = ResourceClient(api, "configmaps")
    config_maps.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}})
    assert config_maps.merge("c", {"data": {"a": "1"}, "immutable": True})["data"] == {"a": "1"}
    assert "field is immutable" in refusal(lambda: config_maps.merge("c", {"data": {"a": "2"}})).message
