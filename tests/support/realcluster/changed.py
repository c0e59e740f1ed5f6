"""The contract tests whose requests Kubernetes 1.34 handles differently from 1.37.

The embedded server follows 1.37. With an older real server, these tests check the embedded server alone, and
`tox -e newest-kubernetes` compares the two. Empty this table when the pinned version reaches 1.37.
"""

FOLLOWED_MINOR = 37

CHANGED = {
    # 1.34 accepts a number that is too large for a field of the format int32.
    "test_creation_is_validated[idle for longer than that]",
    "test_creation_is_validated[deleted after a longer time]",
    "test_creation_is_validated[workspace: kept for a longer time]",
    "test_creation_is_validated[runtime: more Pods than there are numbers]",
    "test_status_write_is_validated[attempt of a larger number]",
    "test_status_write_is_validated[runtime: more Pods than there are numbers]",
    # 1.34 accepts a patch that 1.37 refuses.
    "test_json_patches_that_do_not_apply",
    # The status code or the details of an error differ.
    "test_a_namespace_is_kept_by_its_own_finalizers",
    "test_a_list_at_a_future_version_gets_504",
    "test_a_watch_as_yaml_is_refused",
    "test_bad_finalizers_and_owners_are_refused",
    "test_delete_options_are_read_from_the_query",
    # The pinned servers end a watch that asks for initial events.
    "test_a_watch_list_sends_initial_events_and_then_a_bookmark",
    # It expects the version 1.37.
    "test_the_version_endpoint_reports_the_kubernetes_version",
}
