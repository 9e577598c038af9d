using Chorus.Tests.Access;
using Chorus.Tests.Kafka;
using Xunit.Abstractions;
using Xunit.Sdk;

[assembly: TestCollectionOrderer("Chorus.Tests.LongestFirst", "Chorus.Tests")]

namespace Chorus.Tests;

/// <summary>
/// Starts the longest collections first, and the others in xunit's random order. The tests of a collection run one
/// after the other, so a long one that started late would keep the run going alone.
/// </summary>
public sealed class LongestFirst : ITestCollectionOrderer
{
    // Each takes half a minute or more. Collections that must wait for a free thread do not always keep their order, so
    // this list should be no longer than MaxParallelThreads.
    private static readonly string[] Longest =
    [
        KafkaServer.Collection,
        GuardedServer.Collection,
        CollectionOf<Topics.HistoryTests>(),
        CollectionOf<Health.RemedyTests>(),
        CollectionOf<LoggerProgram.LoggerReadTableTests>(),
        CollectionOf<Replica.MovedMembersTests>(),
        CollectionOf<AdmittedServiceTests>(),
        CollectionOf<Backup.BoundedBackupTests>(),
    ];

    public IEnumerable<ITestCollection> OrderTestCollections(IEnumerable<ITestCollection> testCollections) =>
        new DefaultTestCollectionOrderer().OrderTestCollections(testCollections).OrderBy(RankOf);

    private static int RankOf(ITestCollection collection)
    {
        int rank = Array.IndexOf(Longest, collection.DisplayName);
        return rank < 0 ? Longest.Length : rank;
    }

    // xunit gives this name to the collection of a class that declares none.
    private static string CollectionOf<T>() => $"Test collection for {typeof(T).FullName}";
}
