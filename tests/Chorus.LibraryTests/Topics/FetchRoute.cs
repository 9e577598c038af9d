namespace Chorus.Tests.Topics;

/// <summary>Where a fetch is sent. Time passes only during those of a client.</summary>
public enum FetchRoute
{
    Client,
    Port,
    Logger,
}
