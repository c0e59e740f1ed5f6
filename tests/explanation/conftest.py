from tests.engine.conftest import contested, host, make_host, profiles

__all__ = ["contested", "host", "make_host", "profiles"]
