using Chorus.Tests.Access;
using Chorus.Tests.Log;

namespace Chorus.Tests.Fixtures;

/// <summary>What the tests add to xunit.</summary>
public sealed class FrameworkTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("Run", "long", null, null, true)]
    [InlineData("Run", "long", "CI", "true", true)]
    [InlineData("Run", "long", "LONG_TESTS", "1", false)]
    [InlineData("Needs", "present", null, null, false)]
    [InlineData("Needs", "absent", null, null, true)]
    [InlineData("Needs", "absent", "CI", "true", false)]
    public void A_trait_skips_a_test_unless_the_environment_asks_for_it(
        string trait, string value, string? variable, string? setting, bool isSkipped)
    {
        var needs = new TestNeeds(name => name == variable ? setting : null, tool => tool == "present");

        Assert.Equal(isSkipped, needs.ReasonToSkip((trait, value)) is not null);
    }

    [LinuxFact]
    public void A_tool_that_is_installed_is_found() => Assert.Null(TestNeeds.OfMachine.ReasonToSkip(("Needs", "sh")));

    // CI runs on Linux, so a forgotten trait would show only on a contributor's machine.
    [Fact]
    public void The_tests_of_the_guarded_server_declare_that_they_need_the_built_in_driver()
    {
        Type[] users = [.. typeof(GuardedServer).Assembly.GetTypes()
            .Where(type => Has<CollectionAttribute>(type, GuardedServer.Collection))];

        Assert.NotEmpty(users);
        Assert.All(users, type => Assert.True(Has<TraitAttribute>(type, "Needs", "direct-driver")));

        static bool Has<T>(Type type, params object[] arguments) => type.CustomAttributes.Any(attribute =>
            attribute.AttributeType == typeof(T)
            && attribute.ConstructorArguments.Select(argument => argument.Value).SequenceEqual(arguments));
    }

    [Fact]
    public async Task A_failed_wait_shows_the_logs_of_the_servers_of_its_own_test()
    {
        using (RunningServer server = await Task.Run(() => new RunningServer()))
        using (new RunningReplica("second", _folder.Path))
        {
            Waiting.Poll(() => Message().Split("became the leader").Length == 3, "both have logged");
            Assert.Contains($"The log of the Kvstore at {server.ClientAddress}", Message());
        }

        Assert.Equal("waited in vain for: it", Message());

        static string Message() => Record.Exception(() => Waiting.Fail("it")).Message;
    }
}
