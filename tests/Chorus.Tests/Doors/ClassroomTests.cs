namespace Chorus.Tests.Doors;

/// <summary>The dialect of the classroom project.</summary>
[Collection(DoorServers.Collection)]
public sealed class ClassroomTests(DoorServers servers)
{
    [Fact]
    public void The_body_of_a_request_of_a_browser_is_not_taken_for_commands()
    {
        using TextLine browser = servers.Classroom(), line = servers.Classroom();
        browser.Send("POST / HTTP/1.1\r\nHost: localhost\r\n\r\nset posted 0 1\r\nx\r\n");
        browser.ExpectEnd();
        line.Ask("get posted\r\n", "ERR_NOT_FOUND\r\n");
    }

    [Fact]
    public void Its_commands_are_answered_in_its_own_words()
    {
        using TextLine line = servers.Classroom();
        string version = line.Ask("set k 0 3\r\none\r\n").Split(' ')[1];
        line.Ask("get k\r\n", "VALUE 3\r\none\r\n");
        line.Ask("getm k\r\n", $"VALUE {version} 0 3\r\none\r\n");
        line.Ask($"cas k 0 {ulong.Parse(version) + 1000} 1\r\nx\r\n", "ERR_VERSION\r\n");
        string next = line.Ask($"cas k 100 {version} 3\r\n%d!\r\n").Split(' ')[1];
        Assert.True(ulong.Parse(next) > ulong.Parse(version));
        Assert.Matches($"^VALUE {next} (100|[89].) 3$", line.Ask("getm k\r\n"));
        line.Expect("%d!\r\n");
        line.Ask("delete k\r\n", "DELETED\r\n");
        line.Ask("delete k\r\n", "ERR_NOT_FOUND\r\n");
        line.Ask("get k\r\n", "ERR_NOT_FOUND\r\n");
        line.Ask("stopserver\r\n", "ERR_CMD_ERR\r\n");
        line.Ask("set k x 3\r\nget\r\n", "ERR_CMD_ERR\r\n");
        line.Ask("set k 0 3\r\nlonger\r\n", "ERR_CMD_ERR\r\nERR_CMD_ERR\r\n");
    }
}
