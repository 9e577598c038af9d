import ssl


def context_of(certificate: str | None) -> ssl.SSLContext | None:
    """For the field of that name in `Access`."""
    if not certificate:
        return None
    context = ssl.create_default_context(cafile=certificate)
    context.load_cert_chain(certificate)
    return context
